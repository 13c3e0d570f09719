// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The reports that the footer offers. A plain link to one of them would carry no token.
"use strict";

views.report = ({ of }) => {
  const reports = new Map([
    ["cluster", { title: "Cluster status", path: "/_status/cluster", query: { pretty: "" } }],
    ["node", { title: "Node status", path: "/_status/stores", query: { pretty: "" } }],
    ["metrics", { title: "Metrics", path: "/v1/agent/metrics", query: { format: "prometheus" } }],
  ]);
  const { title, path, query } = reports.get(of) ?? reports.get("cluster"), body = h("div", null, loading());
  const view = {
    title,
    element: h("div", null, h("header", { class: "title" }, h("h1", null, title), h("button", { type: "button", onclick: () => update(view) }, "Refresh")), body),
    async refresh() {
      const { text } = await call("GET", path, { query });
      patch(body, h("p", { class: "hint" }, mono(path), ` at ${new Date().toLocaleTimeString()}`), h("pre", { class: "card rules" }, text));
    },
  };
  return view;
};
