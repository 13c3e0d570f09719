// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestSettingOfALaterLevelAdvisesTheUpgrade(t *testing.T) {
	g := startGuardedAt(t, "deny", formatlevel.V9)
	history := fmt.Sprintf(`%q: "true"`, settings.History)
	for change, want := range map[string]string{
		history:                             "requires format level 14: once all servers are upgraded, run `holdfast operator level -raise`",
		history + `, "acl.enabled": "true"`: settings.History + `" requires`,
		history + `, "a.typo": "true"`:      `unknown setting "a.typo"`,
		`"quota.prefix.app/": "1MiB"`:       `"quota.prefix.app/" requires`,
	} {
		g.expect("PUT /v1/operator/settings", g.first, `{"settings": {`+change+`}}`, http.StatusBadRequest, want)
	}
}
