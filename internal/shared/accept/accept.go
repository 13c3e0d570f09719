// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package accept reads which encodings an HTTP client accepts.
package accept

import (
	"net/http"
	"strconv"
	"strings"
)

// Gzip reports whether a request's Accept-Encoding permits gzip.
func Gzip(r *http.Request) bool {
	for _, header := range r.Header["Accept-Encoding"] {
		for entry := range strings.SplitSeq(header, ",") {
			if name, parameter, _ := strings.Cut(entry, ";"); strings.EqualFold(strings.TrimSpace(name), "gzip") {
				weight, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(parameter), "q="), 64)
				return parameter == "" || err == nil && weight > 0
			}
		}
	}
	return false
}
