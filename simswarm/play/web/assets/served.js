// Starts the page of `simswarm play`, whose requests go to the server over HTTP.

const UNAUTHORIZED = 401;
const token = location.hash.slice(1);

async function send(path, body) {
  try {
    const headers = { "Content-Type": "application/json", "X-Simswarm-Token": token };
    const response = await fetch(path, { method: "POST", headers, body });
    return { status: response.status, result: await response.json() };
  } catch {
    throw new RequestError("the server doesn't respond", null);
  }
}

function describeFailure({ status, message }) {
  const texts = new Map([
    [
      null,
      "The server doesn't respond. If simswarm play has ended, start it again and open the URL that it prints.",
    ],
    [
      UNAUTHORIZED,
      "The access token is missing or wrong. Open the whole URL that simswarm play printed, including the part after #.",
    ],
  ]);
  return texts.get(status) ?? `The server has refused this page: ${message}.`;
}

// Opening the URL of a restarted server changes only the fragment, which doesn't load the page.
addEventListener("hashchange", () => location.reload());
new PlaygroundPage({ send, describeFailure }).connection.pollForever();
