// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"context"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
)

const (
	// valuesImport starts the ID of an import that reads the values into the state.
	valuesImport = "with-values:"
	// writeOnlyImport requested what is now the default, up to 0.6.0.
	writeOnlyImport = "write-only:"
)

// CutImportMode removes the mode from the start of an import ID, and reports whether it asks for the values. An import cannot see
// the configuration, so any value may be a secret that belongs in neither the state nor the next plan.
func CutImportMode(id string) (rest string, withValues bool) {
	return strings.CutPrefix(strings.TrimPrefix(id, writeOnlyImport), valuesImport)
}

// importedKey marks, in the private state, an import that has yet to adopt its keys. The import itself must not write, because it
// can be part of a plan.
const importedKey = "imported"

// RecordImport is called by an import.
func RecordImport(ctx context.Context, in private.State, ds *diag.Diagnostics) {
	private.Store(ctx, in, importedKey, true, ds)
}

// Imported reports whether no update has succeeded since the import of a resource.
func Imported(ctx context.Context, from private.State, ds *diag.Diagnostics) bool {
	imported, _ := private.Load[bool](ctx, from, importedKey, ds)
	return imported
}

// ForgetImport is called once an update has succeeded.
func ForgetImport(ctx context.Context, in private.State, ds *diag.Diagnostics) {
	ds.Append(in.SetKey(ctx, importedKey, nil)...)
}
