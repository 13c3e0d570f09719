// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package wine runs the binary for Windows under Wine. `make test-long SUITE=wine` builds it and runs the tests, which need
// root.
//
// Wine is not Windows: for example, it derives access control lists from the modes of Linux. It comes from Debian 13, installed
// into a cached directory, because no Go program starts under the Wine 8 of Debian 12, which lacks bcryptprimitives.dll.
package wine
