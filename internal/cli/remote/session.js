// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Adds the secret of the session to the console's requests. See gate.go.
"use strict";

{
  const send = window.fetch.bind(window);
  const secret = () => ({ "X-Holdfast-Session": localStorage.getItem("session") ?? "" });
  const codeOfLink = () => location.hash.match(/^#code=(\w+)$/)?.[1];

  async function start(code) {
    history.replaceState(null, "", "/ui#/");
    const response = await send("/session", { method: "POST", headers: { ...secret(), "X-Holdfast-Code": code } });
    if (response.ok) localStorage.setItem("session", await response.text());
  }

  const started = codeOfLink() ? start(codeOfLink()) : Promise.resolve();
  window.fetch = async (url, options = {}) => {
    await started;
    return send(url, { ...options, headers: { ...options.headers, ...secret() } });
  };
  // A link that is opened in this tab changes only the fragment.
  window.addEventListener("hashchange", (event) => {
    if (!codeOfLink()) return;
    event.stopImmediatePropagation();
    location.reload();
  });
  document.querySelector("footer")?.remove(); // a browser follows its links without the secret
}
