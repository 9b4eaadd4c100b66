// Shows covers in lists that scripts build, and replaces an uploaded cover that fails to load with the generated one.
// orchestrator/storefront/templates/cover.html renders the same element on the server.

// Shows the book's cover in `frame`. The frame has a fixed size, so nothing moves when the image arrives.
export function showCover(frame, book) {
  const generated = `/covers/generated/${encodeURIComponent(book.bookId)}.svg`;
  const shown = book.cover || generated;
  if (frame.dataset.shown === shown) {
    return;
  }
  frame.dataset.shown = shown;
  const image = Object.assign(new Image(120, 180), { alt: "", loading: "lazy", decoding: "async", src: shown });
  if (book.cover) {
    image.dataset.generated = generated;
  }
  frame.replaceChildren(image);
}

function showGenerated(image) {
  if (image.dataset.generated) {
    image.src = image.dataset.generated;
    delete image.dataset.generated;
  }
}

// An image's error event does not bubble, but it can be captured.
document.addEventListener("error", (event) => showGenerated(event.target), true);

// These images failed before this script ran.
for (const image of document.querySelectorAll("img[data-generated]")) {
  if (image.complete && !image.naturalWidth) {
    showGenerated(image);
  }
}
