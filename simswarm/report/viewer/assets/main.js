// Starts the page that the embedded data names. A host page has no such data.

if (document.getElementById("data")) {
  const data = JSON.parse(document.getElementById("data").textContent);
  new (data.page === "swarm" ? SwarmPage : ProtocolPage)(data);
  offerMore(document.querySelector("header"));
  // The static playground shows this page in a frame, which Escape closes.
  addEventListener("keydown", ({ key, defaultPrevented }) => {
    if (key === "Escape" && !defaultPrevented) parent.postMessage("close", "*");
  });
}
