// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The key browser, and the editor. Every write is a check-and-set against the version that the user has seen.
"use strict";

(() => {
  // breadcrumbs links to each prefix of a key.
  function breadcrumbs(key, partition) {
    const parts = key.match(/[^/]*\/|[^/]+$/g) ?? [];
    const crumb = (part, i) => i === parts.length - 1 ? part : link(part, "keys", { prefix: parts.slice(0, i + 1).join(""), partition });
    return h("h1", null, key ? [link("Keys", "keys", { partition }), ": ", parts.map(crumb)] : "Keys");
  }

  views.keys = ({ prefix = "", partition }) => {
    const entry = (key) => key.endsWith("/") && key !== prefix
      ? link(key.slice(prefix.length), "keys", { prefix: key, partition })
      : link(key.slice(prefix.length) || key, "key", { key, partition });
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

  // load returns the current version of a key.
  const load = async (key, partition) => versionOf((await call("GET", kvPath(key), { query: { partition } })).text);

  // versionOf decodes a key; its index is "0" if it does not exist. text is null if a text area would not preserve the value.
  function versionOf(json) {
    if (json === null) return { index: "0", flags: "0", size: 0, text: "" };
    const [entry] = JSON.parse(json), data = Uint8Array.from(atob(entry.Value ?? ""), (c) => c.charCodeAt(0));
    const exact = (name) => json.match(`[{,]"${name}":(\\d+)`)[1]; // JSON.parse rounds numbers above 2^53
    const version = { index: exact("ModifyIndex"), flags: exact("Flags"), session: entry.Session, size: data.length, text: null };
    try {
      const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data), plain = text.replaceAll("\r\n", "\n");
      version.crlf = plain !== text;
      if (!/[\r\0]/.test(plain) && encode(plain, version) === text) version.text = plain;
    } catch { /* not UTF-8 */ }
    return version;
  }

  const encode = (text, version) => version.crlf ? text.replaceAll("\n", "\r\n") : text;

  class Editor {
    constructor(key, partition) {
      Object.assign(this, { key, partition });
      this.value = h("textarea", { rows: 14, spellcheck: "false" });
      this.facts = h("p", { class: "hint" });
      this.message = h("div", { id: "message", role: "alert" });
      this.saveButton = this.button("Save", () => this.save(this.version));
      this.deleteButton = this.button("Delete", () => this.confirmDelete());
      this.form = h("div", { hidden: true }, field("Value", this.value), this.facts, h("div", { class: "actions" }, this.saveButton, this.deleteButton), this.message);
    }

    // button runs one action at a time, and shows its error.
    button(label, action) {
      return h("button", { type: "button", onclick: async () => {
        if (this.busy) return;
        this.busy = true;
        try {
          await action();
        } catch (error) {
          this.say("bad", explain(error), error instanceof APIError && error.status < 500 ? "" : " A write may have been applied. Reload the page to check.");
        }
        this.busy = false;
      } }, label);
    }

    // say replaces the message, and moves the focus to it if the focused button was part of the previous one.
    say(tone, ...children) {
      const hadFocus = this.message.contains(document.activeElement), box = h("div", { class: "card message " + tone, tabindex: -1 }, children);
      this.message.replaceChildren(box);
      if (hadFocus) box.focus();
    }

    // reload reports whether the version is stale. Editing that is safe, because a write compares the index.
    async reload() {
      const { text, stale } = await latest(kvPath(this.key), { partition: this.partition });
      this.show(versionOf(text));
      return stale;
    }

    show(v) {
      this.version = v;
      this.form.hidden = false;
      this.value.value = v.text ?? "";
      this.value.disabled = this.saveButton.hidden = v.text === null;
      this.deleteButton.hidden = v.index === "0";
      patch(this.facts, v.index === "0" ? "This key does not exist. Saving creates it." : `${bytes(v.size)}, ModifyIndex ${v.index}, flags ${v.flags}.`,
        v.session ? [" Locked by session ", link(v.session, "sessions", { partition: this.partition, find: v.session }), "."] : null,
        v.text === null ? " The value is binary or has mixed line endings. Edit it with holdfast kv." : null);
    }

    // write reports whether the key was still at the given version.
    async write(method, base, body) {
      const query = { cas: base.index, flags: method === "PUT" ? base.flags : null, partition: this.partition };
      return (await call(method, kvPath(this.key), { query, body })).text.trim() === "true";
    }

    async save(base) {
      const text = this.value.value;
      if (!await this.write("PUT", base, encode(text, this.version))) return this.conflict("saved", (v) => this.button("Overwrite with my text", () => this.save(v)));
      const v = await load(this.key, this.partition), typed = this.value.value;
      if (v.text !== text) return this.say("warn", "Saved, but another client has changed the key since. Reload the page to see its value.");
      this.show(v);
      this.value.value = typed;
      this.say("ok", "Saved.");
    }

    confirmDelete() {
      const cancel = this.button("Cancel", () => this.say("", "The key was not deleted."));
      this.say("warn", h("p", null, "Delete this key? Only its history or a backup can bring it back."), h("div", { class: "actions" }, cancel, this.button("Delete the key", () => this.remove())));
      cancel.focus();
    }

    async remove() {
      if (!await this.write("DELETE", this.version)) return this.conflict("deleted", () => null);
      await this.reload();
      this.say("ok", "Deleted.");
    }

    // conflict explains a refused write. The user's text stays in the editor.
    async conflict(outcome, alternative) {
      const v = await load(this.key, this.partition);
      const change = v.index === "0" ? "deleted" : this.version.index === "0" ? "created" : "changed";
      const discard = this.button("Load the current value", () => { this.show(v); this.say("", "Loaded the current value."); });
      this.say("bad", h("p", null, `Not ${outcome}: another client has ${change} this key since you opened it.`, v.text ? " Its value is now:" : ""),
        v.text ? h("pre", null, v.text) : null, h("div", { class: "actions" }, discard, alternative(v)));
    }
  }

  views.key = ({ key = "", partition }) => {
    const editor = new Editor(key, partition);
    const past = h("p", null, link("History", "history", { key, partition }));
    return { section: "keys", title: key, element: h("div", null, breadcrumbs(key, partition), past, editor.form), refresh: () => editor.reload() };
  };
})();
