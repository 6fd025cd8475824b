//! Type-erased storage work.
//!
//! The code that queues, times and awaits work is long. With erased types it is compiled once, and
//! not for each of the many closures that the service runs.

use std::any::Any;

pub(crate) type ErasedValue = Box<dyn Any + Send>;
pub(crate) type ErasedWork = Box<dyn FnOnce() -> storage::Result<ErasedValue> + Send>;

pub(crate) fn erase<T: Send + 'static>(work: impl FnOnce() -> storage::Result<T> + Send + 'static) -> ErasedWork {
    Box::new(move || Ok(Box::new(work()?)))
}

/// Gives the result of erased work its type back. `T` must be the type that [`erase`] was called with.
pub(crate) fn downcast<T: 'static>(value: ErasedValue) -> T {
    *value.downcast().expect("erased work returns the type of its closure")
}
