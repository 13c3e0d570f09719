// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Shows the view that the URL's fragment names, and keeps it current.
"use strict";

let currentView = null;
let previousRoute = "#/"; // where a login returns to

const retryDelay = 3000; // ms

// A bookmark of another datacenter leads here; see bookmarks.go.
views.elsewhere = ({ place, local, page = "" }) => ({
  title: "Another datacenter", refresh() {},
  element: h("div", null, h("h1", null, "Another datacenter"),
    h("p", { class: "verdict" }, `This bookmark is for ${place}, but this console shows only ${local}. Open it at the address of a node in ${place}.`),
    h("a", { href: "#" + page.slice(1) }, `Open the same page in ${local}`)),
});

function navigate() {
  const [, name, search] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/s);
  const first = currentView === null;
  currentView?.leave?.();
  const view = currentView = views[Object.hasOwn(views, name) ? name : ""](Object.fromEntries(new URLSearchParams(search)));
  if (name !== "login") previousRoute = location.hash || "#/";
  for (const a of document.querySelectorAll("nav a")) a.setAttribute("aria-current", a.dataset.section === view.section ? "page" : "false");
  byId("main").replaceChildren(view.element);
  if (!first) byId("main").focus();
  report(view, null);
  poll(view);
  if (!lastStatus && view.section !== "overview") readCluster().catch(() => {}); // the view reports a node that does not respond
}

// poll also repeats a view without an interval while its banner may become untrue.
async function poll(view) {
  if (view !== currentView) return;
  await update(view);
  if (view.every || view.troubled) setTimeout(poll, view.every ?? retryDelay, view);
}

async function update(view) {
  let failure = null;
  try {
    view.leaderless = await view.refresh() === true;
    view.updated = new Date();
  } catch (error) {
    failure = error;
  }
  view.troubled = failure ? !isRefusal(failure) : view.leaderless;
  if (view === currentView) report(view, failure);
}

function discardOtherDrafts() {
  for (const draft of drafts.besides(currentView.edits)) drafts.discard(draft);
  showAccount(currentView);
  byId("main").focus();
}

// showAccount shows what outlives a view: the login, and the drafts of other keys.
function showAccount(view) {
  const unsaved = drafts.besides(view.edits).map(({ key, partition }, i) => [i > 0 && ", ", link(keyName(key), "key", { key, partition })]);
  patch(byId("account"), account.token ? "Token" : "Log in");
  patch(byId("notices"),
    account.rejected && h("p", { class: "card message warn" }, "You were logged out, because your token does not exist or has expired."),
    unsaved.length > 0 && h("p", { class: "card message warn" }, "Not saved yet: ", unsaved, " ", h("button", { type: "button", onclick: discardOtherDrafts }, "Discard")));
}

// report shows whether the view is current. A stale view must not look healthy.
function report(view, error) {
  const banner = byId("unreachable"), stale = Boolean(error && view.updated);
  const leaderless = !error && view.leaderless === true;
  banner.hidden = !error && !leaderless;
  patch(banner, leaderless && "Stale data: no leader is reachable, so this is one server's copy, which may lack recent writes. Changes cannot be saved until there is a leader.",
    error && explain(error), stale && ` The page shows the state at ${view.updated.toLocaleTimeString()}.`);
  document.body.classList.toggle("stale", stale);
  document.body.classList.toggle("failed", Boolean(error));
  showAccount(view);
  document.title = `${stale || leaderless ? "Outdated: " : ""}${view.title} · Holdfast`;
  const icon = byId("icon"), href = icon.dataset[stale || leaderless ? "bad" : view.tone ?? "ok"];
  if (icon.getAttribute("href") !== href) icon.setAttribute("href", href);
}

if (location.pathname === "/ui/node") history.replaceState(null, "", "/ui#/node" + location.search);
addEventListener("hashchange", navigate);
navigate();
