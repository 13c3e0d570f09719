// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Sessions, and the keys that they hold.
"use strict";

views.sessions = ({ partition, node, find = "" }) => {
  const checks = (s) => [...(s.NodeChecks ?? []), ...(s.ServiceChecks ?? []).map((c) => c.ID)].join(", ");
  const list = new List("session", {
    Session: (s) => [s.Name || "(no name)", h("span", { class: "note mono" }, s.ID)],
    Node: (s) => nodeLink(s.Node),
    "Expires on": (s) => [s.TTL && `TTL ${s.TTL}`, checks(s) && `failure of ${checks(s)}`].filter(Boolean).join(", or ") || "request only",
    Behavior: (s) => s.Behavior,
    Locks: (s) => s.keys.length > 0 ? s.keys.map((key) => h("div", null, link(key, "key", { key, partition }))) : "none",
  }, (s) => [s.Name, s.ID, s.Node, ...s.keys].join(" "));
  list.filter.value = find;
  const view = {
    section: "sessions", title: "Sessions",
    async refresh() { // only on request, because the server scans all keys for locks
      const [sessions, locks] = await Promise.all([readLatest("/v1/session/list", { partition }), readLatest("/v1/kv/", { recurse: "", locked: "", partition })]);
      const held = Map.groupBy(locks.value ?? [], (entry) => entry.Session);
      const shown = sessions.value.filter((s) => !node || sameName(s.Node, node));
      list.show(shown.map((s) => ({ ...s, keys: (held.get(s.ID) ?? []).map((entry) => entry.Key) })), sessions.filtered || locks.filtered);
      return sessions.stale || locks.stale;
    },
  };
  view.element = h("div", null, h("header", { class: "title" }, h("h1", null, node ? [link("Sessions and locks", "sessions", { partition }), " of ", node] : "Sessions and locks"), h("button", { type: "button", onclick: () => update(view) }, "Refresh")),
    partitionLinks("sessions", partition), list.element);
  return view;
};
