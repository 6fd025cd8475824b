//! The attribute `#[boxed]`, for the public async methods of the file service.
//!
//! rustc compiles the body of an `async fn` in each crate that awaits it, together with everything
//! that this body awaits. Each protocol would thus compile its own copy of the file service. A
//! future behind `Box<dyn Future>` is compiled once, in the crate that boxes it.

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::visit_mut::VisitMut;
use syn::{
    FnArg, Ident, ImplItemFn, Lifetime, Pat, Receiver, ReturnType, Signature, TypeReference, parse_macro_input, parse_quote,
};

/// Compiles an async method in its own crate. Each call then costs one allocation.
///
/// The method keeps its signature. It must not be generic, and its future must be `Send`. For a
/// method `open`, backtraces show three functions: `open` awaits `open_boxed`, which boxes the
/// future of `open_body`. The crate that uses the attribute must depend on `futures`.
// Only our own crates use the attribute, so it stays out of the check of compatibility.
#[proc_macro_attribute]
pub fn boxed(_arguments: TokenStream, method: TokenStream) -> TokenStream {
    let ImplItemFn { attrs, vis, sig, block, .. } = parse_macro_input!(method);
    if sig.asyncness.is_none() || !sig.generics.params.is_empty() {
        let error = syn::Error::new_spanned(&sig, "#[boxed] needs an async method without generic parameters");
        return error.into_compile_error().into();
    }

    // A lint that the method expects is about its body.
    let (expectations, attrs): (Vec<_>, Vec<_>) = attrs.into_iter().partition(|attribute| attribute.path().is_ident("expect"));
    let body_name = format_ident!("{}_body", sig.ident);
    let body_signature = Signature { ident: body_name.clone(), ..sig.clone() };

    let mut public_signature = sig;
    let arguments = name_parameters(&mut public_signature);

    let boxed_signature = returning_boxed_future(public_signature.clone());
    let boxed_name = &boxed_signature.ident;

    let methods = quote! {
        #(#attrs)*
        #vis #public_signature {
            Self::#boxed_name(#(#arguments),*).await
        }

        // A caller that inlined this function would compile the body again.
        #[inline(never)]
        #boxed_signature {
            ::std::boxed::Box::pin(Self::#body_name(#(#arguments),*))
        }

        #(#expectations)*
        #body_signature #block
    };
    methods.into()
}

/// Replaces each parameter's pattern with a plain name, so that the method can pass the value on.
/// Returns these names.
fn name_parameters(signature: &mut Signature) -> Vec<Ident> {
    let mut names = Vec::new();
    for (position, parameter) in signature.inputs.iter_mut().enumerate() {
        match parameter {
            FnArg::Receiver(receiver) => names.push(receiver.self_token.into()),
            FnArg::Typed(typed) => {
                let name =
                    if let Pat::Ident(named) = &*typed.pat { named.ident.clone() } else { format_ident!("argument{position}") };
                *typed.pat = parse_quote!(#name);
                names.push(name);
            }
        }
    }
    names
}

/// Turns `async fn open(&self) -> T` into `fn open_boxed<'call>(&'call self) -> BoxFuture<'call, T>`.
fn returning_boxed_future(mut signature: Signature) -> Signature {
    let result = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, result) => quote!(#result),
    };
    signature.asyncness = None;
    signature.ident = format_ident!("{}_boxed", signature.ident);
    signature.generics = parse_quote!(<'call>);
    signature.output = parse_quote!(-> ::futures::future::BoxFuture<'call, #result>);
    for parameter in &mut signature.inputs {
        BorrowForCall.visit_fn_arg_mut(parameter);
    }
    signature
}

/// Gives the outermost borrows of a parameter the lifetime `'call`. A lifetime behind a reference,
/// as in `&mut Caller<'_>`, stays elided, because `&mut` does not let the compiler shorten it.
struct BorrowForCall;

impl VisitMut for BorrowForCall {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let Some((_, lifetime)) = &mut receiver.reference {
            *lifetime = Some(parse_quote!('call));
        }
        self.visit_type_mut(&mut receiver.ty);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('call));
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('call);
        }
    }
}
