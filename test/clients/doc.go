// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package clients tests existing Consul clients against a Holdfast cluster, including across leader changes. It is a
// separate module so that their code is neither linked into Holdfast nor needed to build it.
package clients
