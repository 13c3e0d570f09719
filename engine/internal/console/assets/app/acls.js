// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Login, and a read-only view of tokens, roles and policies.
"use strict";

(() => {
  const policyLink = (p) => link(p.Name, "policy", { id: p.ID });

  // grants lists what a token or a role is linked to.
  function grants(holder) {
    const all = [
      ...(holder.Policies ?? []).map(policyLink),
      ...(holder.Roles ?? []).map((r) => `role ${r.Name}`),
      ...(holder.ServiceIdentities ?? []).map((i) => `service ${i.ServiceName}`),
      ...(holder.NodeIdentities ?? []).map((i) => `node ${i.NodeName}`),
      ...(holder.TemplatedPolicies ?? []).map((p) => `template ${p.TemplateName} ${p.TemplateVariables?.name ?? ""}`.trim()),
    ];
    return all.length > 0 ? all.map((grant) => h("div", null, grant)) : "none";
  }

  views.acls = () => {
    const lists = {
      tokens: new List("token", {
        Token: (t) => [t.Description || "(no description)", h("span", { class: "note mono" }, t.AccessorID)], Permissions: grants,
        Expires: (t) => t.ExpirationTime ? instant(t.ExpirationTime) : "never",
      }, (t) => [t.Description, t.AccessorID, ...(t.Policies ?? []).map((p) => p.Name)].join(" ")),
      roles: new List("role", { Role: (r) => [r.Name, note(r.Description)], Permissions: grants }, (r) => r.Name),
      policies: new List("policy name", { Policy: policyLink, Description: (p) => p.Description }, (p) => p.Name),
    };
    const body = h("div", { hidden: true }, section("Tokens", lists.tokens.element), section("Roles", lists.roles.element), section("Policies", lists.policies.element));
    return {
      section: "acls", title: "ACLs", element: h("div", null, h("h1", null, "ACLs"), h("p", { class: "hint" }, "Read-only. Manage ACLs with Terraform or holdfast acl."), body),
      async refresh() {
        await Promise.all(Object.entries(lists).map(async ([name, list]) => list.show((await read("/v1/acl/" + name)).value)));
        body.hidden = false;
      },
    };
  };

  views.policy = ({ id = "" }) => {
    const element = h("div");
    return {
      section: "acls", title: "Policy", element,
      async refresh() {
        const { value: p } = await read("/v1/acl/policy/" + encodeURIComponent(id));
        patch(element, h("h1", null, link("ACLs", "acls"), " / ", p.Name), h("p", { class: "hint" }, p.Description), h("pre", { class: "card rules" }, p.Rules));
      },
    };
  };

  function loginForm() {
    const secret = h("input", { type: "password", required: true, autocomplete: "off", pattern: "\\s*[!-~]+\\s*" }), message = new Message(secret);
    function logIn(event) {
      event.preventDefault();
      const token = secret.value.trim();
      message.run("Checking the token…", async () => {
        await read(selfPath, {}, { token });
        account.logIn(token);
        location.hash = previousRoute;
      });
    }
    return {
      section: "login", title: "Log in", refresh() {},
      element: h("div", null, h("h1", null, "Log in"), h("form", { class: "toolbar", onsubmit: logIn }, field("SecretID of an ACL token", secret), h("button", null, "Log in")),
        h("p", { class: "hint" }, "The token is kept in this tab until you log out or close it."), message.element),
    };
  }

  function currentToken() {
    const who = h("p", { class: "verdict" }, loading());
    const logOut = () => { account.logOut(); navigate(); };
    const view = {
      section: "login", title: "Token", every: 3000,
      element: h("div", null, h("h1", null, "Token"), who, h("button", { type: "button", onclick: logOut }, "Log out")),
      async refresh() {
        try {
          const { value: self } = await read(selfPath);
          patch(who, `You are logged in as ${self.Description || self.AccessorID}.`);
        } finally {
          if (!account.token && view === currentView) navigate(); // the token was rejected
        }
      },
    };
    return view;
  }

  views.login = () => account.token ? currentToken() : loginForm();
})();
