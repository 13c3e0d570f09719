// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Calls the public HTTP API with the user's token.
"use strict";

// The token is kept until the tab is closed. It is sent as a header, so another site cannot make the browser use it.
const account = {
  get token() { return sessionStorage.getItem("token"); },
  get name() { return sessionStorage.getItem("name"); },
  logIn(token, name) { sessionStorage.setItem("token", token); sessionStorage.setItem("name", name); },
  logOut() { sessionStorage.clear(); },
};

class APIError extends Error {
  constructor(status, text) {
    super(text.trim());
    this.status = status;
  }
}

// call returns {text, filtered, stale}. text is null for 404. filtered means that ACLs may have removed entries from a
// list; the API is certain of that only with a token. stale means that the responding server has no leader.
async function call(method, path, { query = {}, body, token = account.token, timeout = 30000 } = {}) {
  const search = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== null && value !== undefined));
  const response = await fetch(path + "?" + search, {
    method, body, headers: token ? { "X-Consul-Token": token } : {}, cache: "no-store", signal: AbortSignal.timeout(timeout),
  });
  const text = await response.text();
  if (!response.ok && !(response.status === 404 && text === "")) throw new APIError(response.status, text);
  const filtered = token ? response.headers.get("X-Consul-Results-Filtered-By-ACLs") === "true" : response.headers.get("X-Consul-Default-ACL-Policy") === "deny";
  return { text: response.ok ? text : null, filtered, stale: response.headers.get("X-Consul-KnownLeader") === "false" };
}

// latest reads from the leader. Without one, it returns a server's own copy, marked as stale.
async function latest(path, query) {
  try {
    // A read would wait several seconds for an election.
    if ((await read("/v1/status/leader", { partition: query.partition })).value) return await call("GET", path, { query });
  } catch (error) {
    if (!(error instanceof APIError) || error.status < 500) throw error;
  }
  return { ...await call("GET", path, { query: { ...query, stale: "" } }), stale: true };
}

// decoded adds value to the result of a call: its JSON, or null for 404.
const decoded = (result) => ({ ...result, value: JSON.parse(result.text) });

const read = async (path, query, options) => decoded(await call("GET", path, { query, ...options }));
const readLatest = async (path, query) => decoded(await latest(path, query));

// kvPath escapes slashes too, because a browser would resolve "/../" in a key.
function kvPath(key, endpoint = "kv") {
  if (key === "." || key === "..") throw new APIError(0, `A browser cannot address the key "${key}". Use holdfast kv.`);
  return `/v1/${endpoint}/` + encodeURIComponent(key);
}

// sameName compares the names of nodes or the IDs of instances, whose case the catalog ignores.
const sameName = (a, b) => a.toLowerCase() === b.toLowerCase();

// explain describes an error, with its remedy.
function explain(error) {
  if (!(error instanceof APIError)) return `The node did not respond (${error.message}).`;
  if (error.status === 401) return "ACLs are disabled in this cluster, so no token is needed.";
  if (error.status !== 403) return error.message;
  if (error.message.includes("ACL not found")) return "The token does not exist or has expired. Log in with a valid token.";
  return error.message.replace(/\.?$/, ". ") + (account.token ? "Log out, and use a token that has this permission." : "Log in with a token.");
}
