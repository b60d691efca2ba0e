// Draws the table of sites and outages (data from site_table.py).

/** Return the table. A click on a cell calls `select(t, site)`; see also `markCell`. */
function siteTable({ headings, rows, legend }, label, select) {
  const cell = (site, [text, verdict, t], outage) =>
    html(
      "td",
      verdict === "pass" ? "" : (verdict ?? ""),
      text &&
        html(
          "button",
          {
            "aria-label": `${site}, ${outage}: ${text}`,
            "data-selection": `${t} ${site}`,
            onclick: () => select(t, site),
          },
          text,
        ),
    );
  const head = headings.map((heading) => html("th", { scope: "col" }, heading));
  const body = rows.map(([site, cells]) =>
    html(
      "tr",
      {},
      html("th", { scope: "row" }, site),
      cells.map((content, n) => cell(site, content, headings[n + 1])),
    ),
  );
  return html(
    "section",
    { class: "sites answer", "aria-label": `${label}sites and outages` },
    html("table", {}, html("thead", {}, html("tr", {}, head)), html("tbody", {}, body)),
    legend && html("p", "muted", legend.replaceAll("`", "")),
  );
}

/** Mark the cell of a table whose subject is selected, if any, and scroll to it. */
function markCell(table, t, site) {
  for (const button of table.querySelectorAll("button")) {
    const isSelected = button.dataset.selection === `${t} ${site}`;
    if (isSelected === button.hasAttribute("aria-current")) continue;
    if (isSelected) button.setAttribute("aria-current", "true");
    else button.removeAttribute("aria-current");
    if (isSelected && button !== document.activeElement) reveal(table, button);
  }
}
