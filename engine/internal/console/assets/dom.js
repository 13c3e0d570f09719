// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Builds and updates elements. Strings always become text nodes, never markup.
"use strict";

const byId = (id) => document.getElementById(id);

// h returns an element. Attributes whose names start with "on" are listeners. Children that are null or false are omitted.
function h(tag, attributes, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...present(children));
  return element;
}

const present = (children) => children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false);

// patch gives an element new children, and keeps the nodes that are unchanged, so that focus and selection survive.
// It does not copy listeners.
function patch(element, ...children) {
  const wanted = [...h("div", null, children).childNodes], existing = [...element.childNodes];
  wanted.forEach((node, i) => (i < existing.length ? morph(existing[i], node) : element.append(node)));
  existing.slice(wanted.length).forEach((node) => node.remove());
}

function morph(from, to) {
  if (from.nodeName !== to.nodeName) {
    from.replaceWith(to);
  } else if (from.nodeType !== Node.ELEMENT_NODE) {
    if (from.data !== to.data) from.data = to.data;
  } else {
    for (const { name } of [...from.attributes]) if (!to.hasAttribute(name)) from.removeAttribute(name);
    for (const { name, value } of to.attributes) if (from.getAttribute(name) !== value) from.setAttribute(name, value);
    patch(from, ...to.childNodes);
  }
}
