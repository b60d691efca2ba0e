// Adds the player to a finding when it is unfolded, and unfolds the finding that a link names.
"use strict";

// The runs are packed by `_pack_pages` in document.py.
const { parts, pages } = JSON.parse(document.getElementById("runs").textContent);

// The viewer measures its window when it starts, so it can't be loaded while it is hidden.
function loadRun(finding) {
  if (!finding.open || !Object.hasOwn(pages, finding.id) || finding.querySelector("iframe")) return;
  const frame = document.createElement("iframe");
  frame.title = `the run of ${finding.id}`;
  frame.setAttribute("sandbox", "allow-scripts");
  frame.srcdoc = pages[finding.id].map((index) => parts[index]).join("");
  finding.append(frame);
}

function unfold(hash) {
  const finding = document.getElementById(hash.slice(1));
  if (finding?.matches("details.finding")) finding.open = true;
}

for (const finding of document.querySelectorAll("details.finding")) {
  finding.addEventListener("toggle", () => loadRun(finding));
}
for (const link of document.querySelectorAll("table a")) {
  link.addEventListener("click", () => unfold(link.hash));
}
unfold(location.hash);
