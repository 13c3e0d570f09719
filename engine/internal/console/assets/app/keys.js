// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The key browser, and the page of one key.
"use strict";

(() => {
  // breadcrumbs links to each prefix of a key.
  function breadcrumbs(key, partition) {
    const parts = key.match(/[^/]*\/|[^/]+$/g) ?? [];
    const crumb = (part, i) => i === parts.length - 1 ? keyName(part) : link(keyName(part), "keys", { prefix: parts.slice(0, i + 1).join(""), partition });
    return h("h1", null, key ? [link("Keys", "keys", { partition }), ": ", parts.map(crumb)] : "Keys");
  }

  views.keys = ({ prefix = "", partition }) => {
    const entry = (key) => key.endsWith("/") && key !== prefix
      ? link(keyName(key.slice(prefix.length)), "keys", { prefix: key, partition })
      : link(keyName(key.slice(prefix.length) || key), "key", { key, partition });
    const list = new List("key", { Name: entry }, (key) => key.slice(prefix.length));
    const name = h("input", { value: prefix, required: true, autocomplete: "off", spellcheck: "false" });
    const open = (event) => {
      event.preventDefault();
      location.hash = route("key", { key: name.value, partition });
    };
    return {
      section: "keys", title: prefix || "Keys",
      element: h("div", null, breadcrumbs(prefix, partition), partitionLinks("keys", partition),
        h("p", null, link("History", "history", { key: prefix, recurse: "true", partition })),
        h("form", { class: "toolbar", onsubmit: open }, field("Key", name), h("button", null, "Open or create")), list.element),
      async refresh() {
        const { value, filtered, stale } = await readLatest(kvPath(prefix), { keys: "", separator: "/", partition });
        list.show(value ?? [], filtered);
        return stale;
      },
    };
  };

  views.key = ({ key = "", partition }) => {
    const editor = new Editor(key, partition, () => update(view));
    const past = h("p", null, link("History", "history", { key, partition }));
    const view = {
      section: "keys", title: key, every: 3000, edits: editor,
      element: h("div", null, breadcrumbs(key, partition), past, editor.form), refresh: () => editor.reload(),
    };
    return view;
  };
})();
