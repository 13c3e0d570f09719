// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Calls the public HTTP API with the user's token.
"use strict";

// The token is kept until the tab is closed. It is sent as a header, so another site cannot make the browser use it.
const account = {
  get token() { return sessionStorage.getItem("token"); },
  rejected: false, // the user was logged out because the cluster no longer knows the token
  logIn(token) {
    sessionStorage.setItem("token", token);
    this.rejected = false;
  },
  logOut() { sessionStorage.clear(); },
};

const selfPath = "/v1/acl/token/self";

// lastStatus is {observer, servers} from the latest status of the cluster, or null. A server has a name and an address.
let lastStatus = null;

class APIError extends Error {
  constructor(status, text) {
    super(text.trim());
    this.status = status;
  }
}

// isRefusal reports whether a request has had no effect, and would fail again.
const isRefusal = (error) => error instanceof APIError && ((error.status < 500 && error.status !== 429) || error.status === 507);

// errorOf converts a failed response, and logs the user out if the token no longer exists.
async function errorOf(response, text, path, token) {
  const fromProxy = text.trim() === "" || response.headers.get("Content-Type")?.includes("html");
  const error = new APIError(response.status, fromProxy ? `${location.host} responded with status ${response.status}` : text);
  if (response.status !== 403 || !text.includes("ACL not found")) return error;
  // A missing policy has the same text, so only a read of the token itself decides.
  error.unknownToken = path === selfPath || await call("GET", selfPath, { token }).then(() => false, (other) => other.unknownToken === true);
  if (error.unknownToken && token && token === account.token) {
    account.logOut();
    account.rejected = true;
  }
  return error;
}

// call makes every request of the console. Only a login passes a token, which is not yet the user's.
//
// It returns {text, filtered, stale}. text is null for 404. filtered means that ACLs may have removed entries from a
// list; the API is certain of that only with a token. stale means that the responding server has no leader.
async function call(method, path, { query = {}, body, token = account.token, timeout = 30000 } = {}) {
  const search = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== null && value !== undefined));
  const response = await fetch(path + "?" + search, {
    method, body, headers: token ? { "X-Consul-Token": token } : {}, cache: "no-store", signal: AbortSignal.timeout(timeout),
  });
  const text = await response.text();
  if (!response.ok && !(response.status === 404 && text === "")) throw await errorOf(response, text, path, token);
  const filtered = response.headers.get("X-Consul-Results-Filtered-By-ACLs") === "true" || (!token && response.headers.get("X-Consul-Default-ACL-Policy") === "deny");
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

// decoded adds value to the result of a call: its JSON, or null for 404. Flags and indexes that JSON.parse might round become strings.
const decoded = (result) => ({ ...result, value: JSON.parse(result.text?.replace(/([{,]"(?:Flags|ModifyIndex)":)(\d{16,})/g, '$1"$2"') ?? null) });

const read = async (path, query, options) => decoded(await call("GET", path, { query, ...options }));
const readLatest = async (path, query) => decoded(await latest(path, query));

async function readCluster() {
  const { value } = await read("/_status/cluster", {}, { timeout: 5000 });
  lastStatus = { observer: value.observer, servers: value.servers };
  return value;
}

// kvPath escapes slashes too, because a browser would resolve "/../" in a key.
function kvPath(key, endpoint = "kv") {
  if (key === "." || key === "..") throw new APIError(0, `A browser cannot address the key "${key}". Use holdfast kv.`);
  return `/v1/${endpoint}/` + encodeURIComponent(key);
}

// sameName compares the names of nodes or the IDs of instances, whose case the catalog ignores.
const sameName = (a, b) => a.toLowerCase() === b.toLowerCase();

const sentence = (text) => text.replace(/[.!?]?$/, (end) => end || ".");

// otherServers names where else the console may be available.
function otherServers() {
  const others = (lastStatus?.servers ?? []).filter((s) => s.name !== lastStatus.observer).map((s) => `${s.name} at ${s.address.replace(/:\d+$/, "")}`);
  if (others.length === 0) return "";
  return ` The last status came from server ${lastStatus.observer}. The console is also on ${others.join(", ")}.`;
}

// explain describes an error in complete sentences, with its remedy.
function explain(error) {
  if (!(error instanceof APIError)) return `${location.host} did not respond (${error.message}). If its engine has stopped, start it, and read its log.${otherServers()}`;
  if (error.status === 401) return "ACLs are disabled in this cluster, so no token is needed.";
  if (error.unknownToken) return "The token does not exist or has expired. Log in with a valid token.";
  if (error.status !== 403 || error.message.includes("ACL not found")) return sentence(error.message);
  return sentence(error.message) + (account.token ? " Log out, and use a token that has this permission." : " Log in with a token.");
}
