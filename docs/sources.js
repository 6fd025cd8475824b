// Mends the links to source files, which are written as seen from docs. In a checkout the book lies
// one folder deeper. An installed book has no sources beside it, so it names their paths instead.
{
    const book = new URL(path_to_root || "./", document.baseURI).href;
    const beside = new URL("../", book).href;
    for (const link of document.querySelectorAll("main a[href]")) {
        if (link.href.startsWith(beside) && !link.href.startsWith(book)) {
            // The book takes every document for a page of its own.
            const file = link.href.slice(beside.length).replace(/\.html(?=#|$)/, ".md");
            if (book.endsWith("/target/book/")) {
                link.href = new URL("../" + file, beside).href;
            } else {
                link.replaceWith(...link.childNodes, ` (${file} in the source code)`);
            }
        }
    }
}
