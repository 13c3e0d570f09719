// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Sessions, and the keys that they hold.
"use strict";

views.sessions = ({ partition, node, find }) => {
  const checks = (s) => [...(s.NodeChecks ?? []), ...(s.ServiceChecks ?? []).map((c) => c.ID)].join(", ");
  const expiry = (s) => [s.TTL && `TTL ${s.TTL}`, checks(s) && `failure of ${checks(s)}`].filter(Boolean).join(", or ") || "request only";
  const unlessHidden = (render) => (s) => s.hidden ? "hidden" : render(s);
  const lock = ({ key, since }) => h("div", null, link(keyName(key), "key", { key, partition }), note(heldSince(since)));
  const list = new List("session", {
    Session: (s) => [s.hidden ? "(hidden by ACLs)" : s.Name || "(no name)", h("span", { class: "note mono" }, s.ID)],
    Node: unlessHidden((s) => nodeLink(s.Node)), "Expires on": unlessHidden(expiry), Behavior: unlessHidden((s) => s.Behavior),
    Locks: (s) => s.locks.length > 0 || s.caveat ? [s.locks.map(lock), note(s.caveat)] : "none",
  }, (s) => [s.Name, s.ID, s.Node, ...s.locks.map(({ key }) => key)].join(" "), { find });

  // A token may read sessions without the permission to list keys.
  const readLocks = () => readLatest("/v1/session/explain", { recurse: "", partition }).then(
    (result) => ({ ...result, caveat: result.filtered && "Locks on keys that you may not read are hidden." }),
    (error) => ({ value: [], caveat: `${error.status === 403 ? "Hidden" : "Unknown"}: ${explain(error)}` }));

  return {
    section: "sessions", title: "Sessions", every: 10000,
    element: h("div", null, h("h1", null, node ? [link("Sessions and locks", "sessions", { partition }), " of ", node] : "Sessions and locks"),
      partitionLinks("sessions", partition), list.element),
    async refresh() {
      const [sessions, locks] = await Promise.all([readLatest("/v1/session/list", { partition }), readLocks()]);
      const held = Map.groupBy(locks.value, ({ session }) => session), visible = new Set(sessions.value.map((s) => s.ID));
      const hidden = sessions.filtered ? [...held.keys()].filter((ID) => !visible.has(ID)).map((ID) => ({ ID, hidden: true })) : [];
      const shown = node ? sessions.value.filter((s) => sameName(s.Node, node)) : [...sessions.value, ...hidden];
      list.show(shown.map((s) => ({ ...s, locks: held.get(s.ID) ?? [], caveat: locks.caveat })), sessions.filtered);
      return sessions.stale || locks.stale === true;
    },
  };
};
