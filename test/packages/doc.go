// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package packages tests the release artifacts the way users install them. It rehearses a release with registries on
// loopback. It installs the .deb and .rpm into a temporary root directory, the provider's archive from a filesystem mirror,
// and both binaries from a git URL. `make test-long SUITE=packages` builds the artifacts and runs the tests.
package packages
