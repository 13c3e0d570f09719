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

  views.login = () => {
    const secret = h("input", { type: "password", required: true, autocomplete: "off", pattern: "\\s*[!-~]+\\s*" }), message = h("div", { id: "message", role: "alert" });
    async function logIn(event) {
      event.preventDefault();
      const token = secret.value.trim();
      try {
        const { value: self } = await read("/v1/acl/token/self", {}, { token });
        account.logIn(token, self.Description || self.AccessorID);
        location.hash = previousRoute;
      } catch (error) {
        patch(message, h("div", { class: "card message bad" }, explain(error)));
      }
    }
    const logOut = () => { account.logOut(); navigate(); };
    return {
      section: "login", title: "Log in", refresh() {},
      element: account.token
        ? h("div", null, h("h1", null, "Token"), h("p", { class: "verdict" }, `You are logged in as ${account.name}.`), h("button", { type: "button", onclick: logOut }, "Log out"))
        : h("div", null, h("h1", null, "Log in"), h("form", { class: "toolbar", onsubmit: logIn }, field("SecretID of an ACL token", secret), h("button", null, "Log in")),
          h("p", { class: "hint" }, "The token is kept in this tab until you log out or close it."), message),
    };
  };
})();
