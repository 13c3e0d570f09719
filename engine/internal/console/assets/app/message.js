// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The outcome of the user's last action.
"use strict";

// A Message belongs to the state that it describes. Its owner clears it when that state changes, and typing in one of the
// given fields does so too.
class Message {
  constructor(...fields) {
    this.element = h("div", { id: "message", role: "alert" });
    this.pending = false;
    for (const field of fields) field.addEventListener("input", () => this.clear());
  }

  // say replaces the message. It takes the focus if the previous one had it, because a removed button would lose it.
  say(tone, ...children) {
    const hadFocus = this.element.contains(document.activeElement);
    this.element.replaceChildren(h("div", { class: "card message " + tone, tabindex: -1 }, children));
    if (hadFocus) this.focus();
  }

  focus() { this.element.firstElementChild?.focus(); }

  // clear keeps the message of an action in progress.
  clear() {
    if (!this.pending) this.element.replaceChildren();
  }

  // run shows that an action is in progress, and then its error, to which advise may add. Otherwise the action must say its
  // outcome. A second action is ignored meanwhile.
  async run(progress, action, advise = () => null) {
    if (this.pending) return;
    this.pending = true;
    this.say("", progress);
    try {
      await action();
    } catch (error) {
      this.say("bad", explain(error), advise(error));
    }
    this.pending = false;
  }
}
