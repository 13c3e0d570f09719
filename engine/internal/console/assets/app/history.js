// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The history of a key or a prefix, the undo of a change, and the restore to a time. A restore is guarded by the index of the diff that the user has seen.
"use strict";

(() => {
  const scopeOf = ({ key = "", recurse, partition }) => ({ key, recurse: recurse ? "true" : null, partition });
  const nameOf = (scope) => scope.recurse ? (scope.key ? `the prefix ${legible(scope.key)}` : "all keys") : `the key ${legible(scope.key)}`;
  const back = (scope) => scope.recurse ? link("Current keys", "keys", { prefix: scope.key, partition: scope.partition }) : link("Current value", "key", { key: scope.key, partition: scope.partition });

  // diff shows the lines that the server has compared. It sends none for binary, empty or equal values.
  function diff(from, to, lines) {
    const tags = { "-": "del", "+": "ins" };
    const show = (line) => /^[-+ ]/.test(line) ? h(tags[line[0]] ?? "span", null, `${line[0]} ${line.slice(1).replaceAll("\r", "\\r")}`) : h("span", null, line);
    const both = (describe) => [from && `-(${describe(from)})`, to && `+(${describe(to)})`].filter(Boolean);
    const size = (v) => bytes(atob(v.Value ?? "").length);
    const text = lines?.split("\n") ?? (from?.Value === to?.Value ? [" (the same value)"] : both(size));
    const flags = (from?.Flags ?? 0) === (to?.Flags ?? 0) ? [] : both((v) => `flags ${v.Flags}`);
    return h("pre", { class: "diff" }, [...text, ...flags].map(show));
  }

  const sweeps = (revision) => ["delete-tree", "snapshot-restore", "restore"].includes(revision.Action);
  const deletes = (revision) => revision.Action.includes("delete");

  const shownRuns = 5;
  const undoLink = (text, u) => link(text, "undo", { change: u.Change, key: u.Key, recurse: u.Recurse, partition: u.Partition });
  const caveats = (run) => present([
    run?.Incomplete && "The history has lost changes of these keys, so the run may have had more.",
    run?.Cut && "The client did not pause, so another of its runs directly precedes or follows this one.",
  ]);
  const partOf = (run) => run?.Selected && run.Undo && h("p", { class: "card message warn" }, `This is only a part of a run of ${run.Summary}. `, undoLink("Undo the whole run", run.Undo));

  views.history = (parameters) => {
    const scope = scopeOf(parameters), body = h("div"), facts = h("p", { class: "hint" });
    const { deletions, accessor } = parameters, same = { ...scope, deletions, accessor };
    // In a prefix's history, a row restores only what it has changed.
    const target = (r) => scope.recurse && r.Key.length >= scope.key.length ? { ...scope, key: r.Key, recurse: sweeps(r) ? "true" : null } : scope;
    const change = (r) => {
      if (scope.recurse) return sweeps(r) ? [mono(r.Key || "all keys"), note(r.Removed < 0 ? "too large for the history" : plural(r.Removed ?? 0, "key"))] : link(keyName(r.Key), "history", target(r));
      return r.After || r.Before && (deletes(r) || sweeps(r)) ? diff(r.Before, r.After, r.Lines) : "The value is no longer in the history.";
    };
    const token = (r) => r.Accessor ? link(r.Accessor, "history", { ...same, accessor: r.Accessor }) : mono("no token");
    const by = (r) => [r.Description ? [r.Description, note(token(r))] : token(r), note(r.Address && ["from ", address(r.Address)]), note(r.Node && "through " + r.Node)];
    const columns = {
      Time: (r) => h("time", { datetime: r.Time }, r.Time), Action: (r) => r.Action,
      By: by, Change: change,
    };
    const runColumns = {
      Start: (r) => time(r.Start), Run: (r) => [r.Summary, caveats(r).map((text) => note(text))], By: by,
      Undo: (r) => [r.Undo ? undoLink("Undo this run", r.Undo) : "All its keys have changed since.",
        note(r.Selected?.Undo && undoLink(`Undo only ${r.Selected.Summary}`, r.Selected.Undo))],
    };
    const runs = ({ Runs = [], MoreRuns }) => Runs.length > 0 && [section("Runs",
      h("p", { class: "hint" }, "A run is the changes that one client has made without a pause of 5 seconds.", MoreRuns && " holdfast kv history -runs lists older ones."),
      table(runColumns, Runs)), section("Changes")];
    const undo = (r) => link(`Undo change ${r.Index}`, "undo", { change: r.Index, partition: scope.partition });
    const rewind = (r) => link("Restore to before this", "restore", { ...target(r), at: r.UndoAt });
    const latest = (d) => h("p", null, undoLink("Undo the latest deletion", d), ` (change ${d.Change})`);
    const at = h("input", { required: true, autocomplete: "off", spellcheck: "false", placeholder: "10m" });
    const compare = (event) => {
      event.preventDefault();
      location.hash = route("restore", { ...scope, at: at.value.trim() });
    };
    const filter = deletions ? link("All changes", "history", { ...scope, accessor }) : link("Only deletions", "history", { ...same, deletions: "true" });
    const ofToken = accessor && [" · Only the token ", mono(accessor), " · ", link("All tokens", "history", { ...scope, deletions })];
    return {
      section: "keys", title: "History of " + nameOf(scope),
      element: h("div", null, h("h1", null, "History of ", nameOf(scope)), h("p", null, back(scope), " · ", filter, ofToken),
        h("form", { class: "toolbar", onsubmit: compare }, field("Time with its zone, or how long ago", at), h("button", null, "Compare")), body, facts),
      async refresh() {
        const query = { recurse: scope.recurse, partition: scope.partition, deletions, accessor, after: parameters.after, lines: "", runs: parameters.after ? null : shownRuns, "latest-deletion": deletions };
        const { value, stale } = await readLatest(kvPath(scope.key, "kv-history"), query);
        const Undo = (r) => r.Action === "snapshot-restore" ? rewind(r) : undo(r);
        patch(body, !value.Runs && value.LatestDeletion && latest(value.LatestDeletion), runs(value), table({ ...columns, Undo }, value.Revisions,
          value.Excluded ? "A setting excludes these keys from the history." : value.Gaps ? "The history is incomplete." : "No changes."));
        patch(facts, `The history starts at ${value.Since}. `, value.Gaps && `Changes may be missing: ${value.Gaps.join("; ")}. `,
          value.Next && link("Older changes", "history", { ...same, after: value.Next }));
        return stale;
      },
    };
  };

  const total = (counts) => counts.Created + counts.Changed + counts.Deleted;
  // edits words the numbers of a plan or a result, with the verbs for writing and for deleting keys.
  function edits(counts, restore, remove) {
    const written = counts.Created + counts.Changed;
    if (counts.Deleted === 0) return `${restore} ${plural(written, "key")}`;
    return written === 0 ? `${capitalize(remove)} ${plural(counts.Deleted, "key")}` : `${restore} ${plural(written, "key")} and ${remove} ${count(counts.Deleted)}`;
  }
  const outcome = (d) => (d.Current ? (d.Restored ? "changed" : "deleted") : "created") + (d.Current?.Locked ? ", but is locked" : d.Restored?.Locked ? ", without its lock" : "");
  const reasons = { "written-since": "It was written since.", session: "It belongs or belonged to a session.", uncertain: "Its history is incomplete." };

  // omissions shows what a plan or a result leaves as it is.
  function omissions({ Skipped = 0, Skips = [], Unchanged = 0, Unrecorded = 0, UnrecordedKeys = [] } = {}) {
    const shown = Skips.slice(0, List.pageSize), gaps = UnrecordedKeys.slice(0, 5).map((k) => nameOf({ key: k.Key, recurse: k.Recurse }));
    return present([
      Unrecorded > 0 && h("p", { class: "card message warn" }, `The undo may be incomplete, because the history has ${plural(Unrecorded, "gap")}`,
        gaps.length > 0 && `, such as ${gaps.join(", ")}`, ". holdfast kv undo -from-backup takes such keys from a backup, and needs -prefix or -key for a range."),
      Unchanged > 0 && h("p", null, `Already as before the change: ${plural(Unchanged, "key")}.`),
      shown.length > 0 && table({ "Skipped key": (s) => mono(keyName(s.Key)), Why: (s) => reasons[s.Reason] ?? s.Reason }, shown),
      Skipped > shown.length && h("p", { class: "hint" }, `${plural(Skipped - shown.length, "more key")} skipped.`),
    ]);
  }

  // planView shows the diff of a restore or an undo, and applies it. The server decides and reports everything.
  function planView(scope, { verb, title, goal, query, confirmation }) {
    const offer = h("div", null, loading()), omitted = h("div"), differences = h("div"), message = new Message();
    const send = (method, more) => call(method, kvPath(scope.key, "kv-" + verb), { query: { recurse: scope.recurse, partition: scope.partition, ...more }, timeout: 300000 }).then(decoded);

    function wayBack(plan, done) {
      if (done.Final || plan.Final && !done.Change) return "The history cannot undo this.";
      return done.Change ? link(`Undo this ${verb}`, "undo", { change: done.Change, partition: scope.partition }) : link("Restore to before this", "restore", { ...scope, at: done.UndoAt });
    }

    // apply removes the plan, which is outdated whatever the outcome.
    function apply(plan) {
      const advise = (error) => [!isRefusal(error) && " The keys may have been changed.",
        h("div", { class: "actions" }, h("button", { type: "button", onclick: navigate }, "Show a new diff"))];
      for (const part of [offer, omitted, differences]) part.replaceChildren();
      message.run(`Applying the ${verb}…`, async () => {
        const { value } = await send("PUT", confirmation(plan));
        omitted.replaceChildren(...omissions(value.Omitted));
        message.say("ok", edits(value, "Restored", "deleted"), value.Omitted?.Skipped > 0 && `, and skipped ${count(value.Omitted.Skipped)}`, ". ", total(value) > 0 && wayBack(plan, value));
      }, advise);
      message.focus();
    }

    function show(plan) {
      const shown = [...plan.Differences.filter((d) => d.Current), ...plan.LaterLosses ?? [], ...plan.Differences.filter((d) => !d.Current)];
      const n = total(plan), more = n - shown.length;
      const button = h("button", { type: "button", disabled: plan.Locked > 0, onclick: () => apply(plan) }, edits(plan, "Restore", "delete"));
      omitted.replaceChildren(...omissions(plan.Omitted));
      offer.replaceChildren(...present([
        h("p", null, `${goal(plan)}: ${count(plan.Created)} to create, ${count(plan.Changed)} to change, ${count(plan.Deleted)} to delete.`,
          plan.Locked > 0 && ` A session holds ${plural(plan.Locked, "affected key")}. End it first, or omit its keys with holdfast kv restore -except-key.`,
          plan.WereLocked > 0 && " Locks are not restored.",
          plan.Final && ` This ${verb} is too large for the history to undo. To keep a way back, first save a snapshot.`),
        partOf(plan.Run), ...caveats(plan.Run).map((text) => h("p", { class: "hint" }, text)),
        n > 0 && h("div", { class: "actions" }, button),
      ]));
      differences.replaceChildren(...present([
        table({ Key: (d) => mono(keyName(d.Key)), "Will be": outcome, Change: (d) => diff(d.Current, d.Restored, d.Lines) }, shown, "No key would change."),
        more > 0 && h("p", { class: "hint" }, `${plural(more, "more key")} will change too. holdfast kv ${verb} -dry-run -json lists all.`),
      ]));
    }

    return {
      section: "keys", title,
      element: h("div", null, h("h1", null, title), h("p", null, back(scope), " · ", link("History", "history", scope)), offer, message.element, omitted, differences),
      refresh: async () => show((await send("GET", { ...query, lines: "" })).value),
    };
  }

  views.restore = (parameters) => {
    const scope = scopeOf(parameters);
    return planView(scope, {
      verb: "restore", title: "Restore " + nameOf(scope), goal: (plan) => `To return to ${plan.At}, and discard all later writes`,
      query: { at: parameters.at }, confirmation: (plan) => ({ at: plan.At, cas: plan.Index }),
    });
  };

  views.undo = ({ change = "", key, recurse, partition }) => {
    const scope = scopeOf({ key, recurse: recurse || !key, partition });
    return planView(scope, {
      verb: "undo", title: `Undo change ${change}` + (key ? ` of ${nameOf(scope)}` : ""), goal: () => "To undo it, and keep all other writes",
      query: { change }, confirmation: () => ({ change }),
    });
  };
})();
