// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package image runs the container image and examples/compose with Podman. `make test-long SUITE=image` builds the image and
// runs the tests.
//
// The tests need root. They run in a sandbox with its own storage and without a route to any other network, and pull nothing.
package image
