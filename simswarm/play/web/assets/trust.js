// The trust layer: the certificates, keys and secrets that each node holds (data from
// trust_history.py).

const MAX_SECRETS = 2; // more secrets in one place share a line

/** Describe the seconds for which a certificate is still valid. */
function describeExpiry(left) {
  if (left <= 0) return html("b", "alarm", "expired");
  const [unit, size] = [
    ["day", 86_400],
    ["hour", 3600],
  ].find(([, size]) => left >= 2 * size) ?? ["minute", 60];
  return `${plural(Math.round(left / size), unit)} left`;
}

/** Return the lines for the `secrets`, each of which is a name and a place. */
function listSecrets(secrets, kind) {
  return [...groupBy(secrets, ([, place]) => place)].flatMap(([place, group]) => {
    const names = group.map(([name]) => name);
    const line = (title, ...what) =>
      html("li", { class: `note secret ${kind}`, title }, what, " ", html("span", {}, place));
    if (names.length > MAX_SECRETS)
      return line(names.join(", "), html("b", {}, plural(names.length, "secret")));
    return names.map((name) => line(name, "secret ", html("b", {}, name)));
  });
}

/** Return true if a node's manager is running, and has the key of a CA. */
const isSigning = ({ log, access }, { outage }) =>
  access === "open" && !outage && log?.ca_keys.length > 0;

function listLogContent({ log, access }, canSign) {
  const { ca_keys: keys, secrets, removed_secrets: removed, has_autolock: hasAutolock } = log;
  return [
    html(
      "li",
      `note ca-key${canSign ? " is-signing" : ""}`,
      keys.length
        ? [html("b", {}, `key of CA ${keys.join(" and ")}`), canSign ? ": can sign" : " on disk"]
        : "no key: an external CA signs",
    ),
    html(
      "li",
      `note lock${access === "locked" ? " is-dead" : ""}`,
      "join tokens · ",
      access === "locked"
        ? html("b", {}, "log is locked")
        : `autolock ${hasAutolock ? "on" : "off"}`,
    ),
    listSecrets(
      secrets.map((name) => [name, "in the encrypted log"]),
      "in-log",
    ),
    listSecrets(
      removed.map((name) => [name, "removed, but in the log"]),
      "removed",
    ),
  ];
}

LAYERS.trust = {
  card(node, { update: { trust } }) {
    const { name } = node;
    const holdings = trust.nodes[name];
    if (!holdings) return null;
    const { certificate, log, memory } = holdings;
    const inMemory = [...groupBy(memory, (secret) => secret.name)].map(([secret, uses]) => {
      const tasks = [...new Set(uses.map(({ task }) => task).filter(Boolean))];
      return [
        secret,
        `in memory${tasks.length ? `, for ${tasks.length > MAX_PEERS ? plural(tasks.length, "task") : tasks.join(", ")}` : ""}`,
      ];
    });
    return html(
      "ul",
      { class: "holdings", "aria-label": `what ${name} holds` },
      html(
        "li",
        "note certificate",
        certificate
          ? [
              html("b", {}, `${certificate.role} certificate`),
              " ",
              html(
                "span",
                {},
                `from CA ${certificate.issuer}, `,
                describeExpiry(certificate.expires - trust.now),
              ),
            ]
          : "no certificate",
      ),
      log && listLogContent(holdings, isSigning(holdings, node)),
      listSecrets(inMemory, "in-memory"),
    );
  },

  caption({ update: { trust }, nodes }) {
    const list = (isHolder) =>
      nodes
        .filter((node) => trust.nodes[node.name] && isHolder(trust.nodes[node.name], node))
        .map(({ name }) => name);
    const signers = list(isSigning);
    const holders = list(
      ({ log, memory }) => log?.secrets.length || log?.removed_secrets.length || memory.length,
    );
    return html(
      "p",
      {},
      html("b", "note is-signing", `Can sign certificates: ${signers.join(", ") || "no node"}`),
      " ",
      html("b", "note secret", `Holds a secret: ${holders.join(", ") || "no node"}`),
      " ",
      list(({ log }) => log && !log.has_autolock).length > 0 &&
        html("span", "muted", "Without autolock, a log's key is on the same disk."),
    );
  },
};
