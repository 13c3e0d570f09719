// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"go/ast"
	"path"
	"strconv"
	"strings"
)

// movedPackages maps internal packages whose types appear in a released API to their current folders. No other module can
// import them, so moving one breaks nothing as long as it keeps those types.
var movedPackages = map[string]string{
	"engine/internal/acl":        "engine/internal/access/acl",
	"engine/internal/admission":  "engine/internal/limits/admission",
	"engine/internal/checks":     "engine/internal/service/localstate",
	"engine/internal/clientnode": "engine/internal/server/clientnode",
	"engine/internal/contract":   "engine/internal/base/contract",
	"engine/internal/discovery":  "engine/internal/consensus/bootstrap",
	"engine/internal/enrollment": "engine/internal/features/enrollment",
	"engine/internal/frontend":   "engine/internal/server/frontend",
	"engine/internal/gossip":     "engine/internal/peer/gossip",
	"engine/internal/migrate":    "engine/internal/features/importer",
	"engine/internal/names":      "engine/internal/server/dnsserver",
	"engine/internal/peernet":    "engine/internal/peer/peernet",
	"engine/internal/servicedef": "engine/internal/service/servicedef",
	"engine/internal/stores":     "engine/internal/consensus/stores",
	"engine/internal/survey":     "engine/internal/features/clusterstatus",

	"engine/internal/access/admission": "engine/internal/limits/admission",
	"engine/internal/access/usage":     "engine/internal/limits/usage",
	"engine/internal/base/trait":       "engine/internal/base/routeattr",
}

// followMove redirects an import of a moved package, which keeps its released name in the file.
func followMove(spec *ast.ImportSpec, imported string) string {
	for from, to := range movedPackages {
		if module, ok := strings.CutSuffix(imported, "/"+from); ok {
			if spec.Name == nil {
				spec.Name = ast.NewIdent(path.Base(from))
			}
			spec.Path.Value = strconv.Quote(module + "/" + to)
			return module + "/" + to
		}
	}
	return imported
}
