// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The editor of a key. Every write is a check-and-set against the version that the user has seen.
"use strict";

// versionOf decodes the response to a read of a key. Its index is "0" if the key does not exist, and its text is null if a text
// area would not preserve the value.
function versionOf({ value }) {
  if (value === null) return { index: "0", flags: "0", size: 0, text: "" };
  const [entry] = value, data = Uint8Array.from(atob(entry.Value ?? ""), (c) => c.charCodeAt(0));
  const version = { index: String(entry.ModifyIndex), flags: String(entry.Flags), session: entry.Session, lockIndex: entry.LockIndex, size: data.length, text: null };
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data), plain = text.replaceAll("\r\n", "\n");
    version.crlf = plain !== text;
    if (!/[\r\0]/.test(plain) && withLineEndings(plain, version) === text) version.text = plain;
  } catch { /* not UTF-8 */ }
  return version;
}

const withLineEndings = (text, version) => version.crlf ? text.replaceAll("\n", "\r\n") : text;

// An Editor shows the draft of its key if there is one, and otherwise the version that it has opened. It reports a newer
// version, but loads it only on request: the user may be about to paste a value that is based on the older one.
class Editor {
  // afterWrite is called after each attempt to write.
  constructor(key, partition, afterWrite) {
    Object.assign(this, { key, partition, afterWrite });
    this.seen = this.current = null;
    this.lock = null; // {acquisition, holder}, once the lock of a version has been explained
    this.reads = 0; // the number of the newest read; responses to older ones are dropped
    this.value = h("textarea", { rows: 14, spellcheck: "false", autocomplete: "off", oninput: () => this.typed() });
    this.facts = h("p", { class: "hint" });
    this.holder = h("div");
    this.message = new Message(this.value);
    this.saveButton = this.button("Save", () => this.save(this.base));
    this.deleteButton = this.button("Delete", () => this.confirmDelete());
    this.discardButton = this.button("Discard my changes", () => this.discard());
    this.form = h("div", { hidden: true }, this.holder, field("Value", this.value), this.facts,
      h("div", { class: "actions" }, this.saveButton, this.deleteButton, this.discardButton), this.message.element);
  }

  get draft() { return drafts.of(this); }

  // base is the version that the user has seen.
  get base() { return this.draft?.base ?? this.seen; }

  button(label, action) {
    return h("button", { type: "button", onclick: () => this.message.pending || action() }, label);
  }

  typed() {
    const { base } = this, text = this.value.value;
    if (text === base.text && base.index === this.seen.index && !this.message.pending) drafts.discard(this);
    else drafts.keep(this, text, base);
    this.render();
  }

  discard() {
    this.adopt(this.current);
    this.message.say("", "Loaded the current value.");
    this.message.focus();
  }

  // reload reports whether the version is stale. Editing that is safe, because a write compares the index.
  async reload() {
    const mine = ++this.reads, result = await readLatest(kvPath(this.key), { partition: this.partition });
    if (mine === this.reads && !this.message.pending) {
      const v = versionOf(result);
      if (v.index !== this.current?.index) this.message.clear();
      this.show(v);
      await this.explainLock(v);
    }
    return result.stale;
  }

  // load shows and returns the version that follows a write.
  async load() {
    const v = versionOf(await read(kvPath(this.key), { partition: this.partition }));
    this.reads++;
    this.show(v);
    return v;
  }

  // show drops a draft that the key has become, as after a write whose response was lost.
  show(v) {
    this.current = v;
    this.seen ??= v;
    if (v.index !== "0" && this.draft?.text === v.text) this.adopt(v);
    else this.render();
  }

  // adopt replaces the text, including a draft, with that of a version.
  adopt(v) {
    drafts.discard(this);
    this.seen = v;
    this.render();
  }

  acquisitionOf(v) { return `${v.session} ${v.lockIndex}`; }

  // explainLock asks once for each acquisition. The editor is useful without the answer, so the next reload repeats a failure.
  async explainLock(v) {
    if (!v.session || this.lock?.acquisition === this.acquisitionOf(v)) return;
    const result = await readLatest("/v1/session/explain", { key: this.key, partition: this.partition }).catch(() => null);
    const holder = result?.value.key === this.key && result.value.holders.find(({ id }) => id === v.session);
    if (!holder) return;
    this.lock = { acquisition: this.acquisitionOf(v), holder };
    this.render();
  }

  describeLock(v) {
    const holder = this.lock?.acquisition === this.acquisitionOf(v) ? this.lock.holder : null, session = holder?.session;
    return h("p", { class: "card message lock" }, "Locked by session ", link(session?.Name || v.session, "sessions", { partition: this.partition, find: v.session }),
      session && [" on ", nodeLink(session.Node)], holder && [" ", heldSince(holder.since)], ".", holder && !session && " ACLs hide the session's name and node.");
  }

  render() {
    const { current: v, draft, base } = this, text = draft?.text ?? base.text, outdated = base.index !== v.index;
    this.form.hidden = false;
    if (this.value.value !== (text ?? "")) this.value.value = text ?? ""; // an assignment moves the cursor
    this.value.disabled = this.saveButton.hidden = text === null;
    this.deleteButton.hidden = v.index === "0";
    this.discardButton.hidden = !draft && !outdated;
    patch(this.discardButton, draft ? "Discard my changes" : "Load the current value");
    patch(this.holder, v.session && this.describeLock(v));
    patch(this.facts, draft && [dot("warn", "Your changes are not saved."), " "],
      outdated && [dot("warn", "The key has changed since you opened it."), " "],
      v.index === "0" ? "This key does not exist. Saving creates it." : `${bytes(v.size)}, ModifyIndex ${v.index}, flags ${v.flags}.`,
      v.text === null && " The value is binary or has mixed line endings. Edit it with holdfast kv.");
  }

  async attempt(progress, action) {
    await this.message.run(progress, action, (error) => !isRefusal(error) && " The write may have been applied. If so, this page will show it.");
    this.afterWrite();
  }

  // write reports whether the key was still at the given version.
  async write(method, base, body) {
    const query = { cas: base.index, flags: method === "PUT" ? base.flags : null, partition: this.partition };
    return (await call(method, kvPath(this.key), { query, body })).text.trim() === "true";
  }

  // save replaces a version, which is not the base if the user overwrites the change of another client.
  save(replaced) {
    const { base } = this, text = this.value.value;
    return this.attempt("Saving…", async () => {
      if (!await this.write("PUT", replaced, withLineEndings(text, base))) {
        return this.conflict("saved", base, (v) => this.button("Overwrite with my text", () => this.save(v)));
      }
      const v = await this.load(), { draft } = this;
      this.seen = v;
      if (v.text !== text) {
        if (draft?.text === text) drafts.discard(this);
        this.message.say("warn", "Your text was stored, but another client has changed the key since.");
      } else if (draft) {
        drafts.keep(this, draft.text, v);
        this.message.say("warn", "The earlier text was stored, without what you have typed since.");
      } else {
        this.message.say("ok", "Saved.");
      }
      this.render();
    });
  }

  confirmDelete() {
    const { base } = this, cancel = this.button("Cancel", () => this.message.say("", "The key was not deleted."));
    this.message.say("warn", h("p", null, "Delete this key? Only its history or a backup can bring it back.",
      this.current.session && " It is locked: its session loses the lock, and another client can acquire it immediately."),
    h("div", { class: "actions" }, cancel, this.button("Delete the key", () => this.remove(base))));
    cancel.focus();
  }

  remove(base) {
    return this.attempt("Deleting…", async () => {
      if (!await this.write("DELETE", base)) return this.conflict("deleted", base);
      const v = await this.load().catch(() => versionOf({ value: null })); // the next reload reports a lasting failure
      this.reads++;
      this.current = v;
      this.adopt(v);
      if (v.index === "0") this.message.say("ok", "Deleted.");
      else this.message.say("warn", "The key was deleted, but another client has created it again.");
    });
  }

  // conflict explains a refused write. The user's text stays in the editor.
  async conflict(outcome, base, alternative) {
    const v = await this.load();
    const change = v.index === "0" ? "deleted" : base.index === "0" ? "created" : "changed";
    this.message.say("bad", h("p", null, `Not ${outcome}: another client has ${change} this key since you opened it.`, v.text ? " Its value is now:" : ""),
      v.text ? h("pre", null, v.text) : null,
      alternative && h("div", { class: "actions" }, alternative(v)));
  }
}
