// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The history of a key or a prefix, and the restore. A restore is guarded by the index of the diff that the user has seen.
"use strict";

(() => {
  const shownLines = 200;
  const scopeOf = ({ key = "", recurse, partition }) => ({ key, recurse: recurse ? "true" : null, partition });
  const nameOf = (scope) => scope.recurse ? (scope.key ? `the prefix ${scope.key}` : "all keys") : `the key ${scope.key}`;
  const back = (scope) => scope.recurse ? link("Current keys", "keys", { prefix: scope.key, partition: scope.partition }) : link("Current value", "key", { key: scope.key, partition: scope.partition });

  // linesOf returns the lines of a version, which has none if the key does not exist.
  function linesOf(version) {
    if (!version) return [];
    const data = Uint8Array.from(atob(version.Value ?? ""), (c) => c.charCodeAt(0)), flags = version.Flags ? [`(flags ${version.Flags})`] : [];
    try {
      return [...new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data).split("\n"), ...flags];
    } catch {
      return [`(binary, ${bytes(data.length)}, ModifyIndex ${version.ModifyIndex})`, ...flags];
    }
  }

  // diff shows the lines of two versions between their common start and their common end.
  function diff(from, to) {
    const a = linesOf(from), b = linesOf(to);
    let start = 0, end = 0;
    while (start < Math.min(a.length, b.length) && a[start] === b[start]) start++;
    while (end < Math.min(a.length, b.length) - start && a.at(-1 - end) === b.at(-1 - end)) end++;
    const lines = (tag, sign, all) => {
      const changed = all.slice(start, all.length - end), more = changed.length - shownLines;
      return changed.length > 0 && h(tag, null, changed.slice(0, shownLines).map((line) => `${sign} ${line}`).join("\n"), more > 0 && `\n… ${plural(more, "more line")}`);
    };
    const same = (n) => n > 0 && h("span", null, `… ${plural(n, "unchanged line")}`);
    return h("pre", { class: "diff" }, same(start), lines("del", "-", a), lines("ins", "+", b), same(end));
  }

  const sweeps = (revision) => ["delete-tree", "snapshot-restore"].includes(revision.Action);
  const deletes = (revision) => revision.Action.includes("delete");

  views.history = (parameters) => {
    const scope = scopeOf(parameters), body = h("div"), facts = h("p", { class: "hint" });
    const same = { ...scope, deletions: parameters.deletions };
    // In a prefix's history, a row restores only what it has changed.
    const target = (r) => scope.recurse && r.Key.length >= scope.key.length ? { ...scope, key: r.Key, recurse: sweeps(r) ? "true" : null } : scope;
    const change = (r) => {
      if (scope.recurse) return sweeps(r) ? [mono(r.Key || "all keys"), note(r.Removed < 0 ? "too large for the history" : plural(r.Removed ?? 0, "key"))] : link(r.Key, "history", target(r));
      return r.After || deletes(r) || sweeps(r) ? diff(r.Before, r.After) : "The value is no longer in the history.";
    };
    const columns = {
      Time: (r) => h("time", { datetime: r.Time }, r.Time), Action: (r) => r.Action,
      By: (r) => [mono(r.Accessor || "no token"), note(r.Node && "through " + r.Node)],
      Change: change,
      Restore: (r) => link(deletes(r) ? "Undo this deletion" : "Undo this change", "restore", { ...target(r), at: r.UndoAt }),
    };
    const at = h("input", { required: true, autocomplete: "off", spellcheck: "false", placeholder: "10m" });
    const compare = (event) => {
      event.preventDefault();
      location.hash = route("restore", { ...scope, at: at.value.trim() });
    };
    const filter = parameters.deletions ? link("All changes", "history", scope) : link("Only deletions", "history", { ...scope, deletions: "true" });
    return {
      section: "keys", title: "History of " + nameOf(scope),
      element: h("div", null, h("h1", null, "History of ", nameOf(scope)), h("p", null, back(scope), " · ", filter),
        h("form", { class: "toolbar", onsubmit: compare }, field("Time in RFC 3339, or how long ago", at), h("button", null, "Compare")), body, facts),
      async refresh() {
        const query = { recurse: scope.recurse, partition: scope.partition, deletions: parameters.deletions, after: parameters.after };
        const { value, stale } = await readLatest(kvPath(scope.key, "kv-history"), query);
        patch(body, table(columns, value.Revisions, value.Excluded ? "A setting excludes these keys from the history." : value.Gaps ? "The history is incomplete." : "No changes."));
        patch(facts, `The history starts at ${value.Since}. `, value.Gaps && `Changes may be missing: ${value.Gaps.join("; ")}. `,
          value.Next && link("Older changes", "history", { ...same, after: value.Next }));
        return stale;
      },
    };
  };

  views.restore = (parameters) => {
    const scope = scopeOf(parameters), body = h("div"), message = h("div", { id: "message", role: "alert" });
    const send = (method, query) => call(method, kvPath(scope.key, "kv-restore"), { query: { recurse: scope.recurse, partition: scope.partition, ...query } }).then(decoded);
    const say = (tone, ...children) => {
      const box = h("div", { class: "card message " + tone, tabindex: -1 }, children);
      message.replaceChildren(box);
      box.focus();
    };
    const total = (counts) => counts.Created + counts.Changed + counts.Deleted;
    const outcome = (d) => (d.Current ? (d.Restored ? "changed" : "deleted") : "created") + (d.Current?.Locked ? ", but is locked" : d.Restored?.Locked ? ", without its lock" : "");

    async function restore(plan, button) {
      button.disabled = true;
      try {
        const { value } = await send("PUT", { at: plan.At, cas: plan.Index });
        say("ok", `Restored ${plural(total(value), "key")}. `,
          value.Final || plan.Final ? "The history cannot undo this." : link("Undo this restore", "restore", { ...scope, at: value.UndoAt }));
      } catch (error) {
        const refused = error instanceof APIError && error.status < 500;
        say("bad", explain(error), refused ? "" : " The keys may have been restored.", " Reload the page for a new diff.");
      }
    }

    function show(plan) {
      const shown = [...plan.Differences.filter((d) => d.Current), ...plan.LaterLosses ?? [], ...plan.Differences.filter((d) => !d.Current)];
      const n = total(plan), more = n - shown.length;
      const button = h("button", { type: "button", disabled: plan.Locked > 0, onclick: () => restore(plan, button) }, `Restore ${plural(n, "key")}`);
      body.replaceChildren(...present([
        h("p", null, `To return to ${plan.At}: ${count(plan.Created)} to create, ${count(plan.Changed)} to change, ${count(plan.Deleted)} to delete.`,
          plan.Locked > 0 && ` A session holds ${plural(plan.Locked, "affected key")}. End it first, or omit its keys with holdfast kv restore -except.`,
          plan.WereLocked > 0 && " Locks are not restored.",
          plan.Final && " This restore is too large for the history to undo. To keep a way back, first save a snapshot."),
        n > 0 && h("div", { class: "actions" }, button), message,
        table({ Key: (d) => mono(d.Key), "Will be": outcome, Change: (d) => diff(d.Current, d.Restored) }, shown, "The keys are as they were then."),
        more > 0 && h("p", { class: "hint" }, `${plural(more, "more key")} will be restored too. holdfast kv restore -dry-run -json lists all.`),
      ]));
    }

    return {
      section: "keys", title: "Restore " + nameOf(scope),
      element: h("div", null, h("h1", null, "Restore ", nameOf(scope)), h("p", null, back(scope), " · ", link("History", "history", scope)), body),
      refresh: async () => show((await send("GET", { at: parameters.at })).value),
    };
  };
})();
