// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package released checks that this build opens the data of every release, and keeps the interfaces of the previous one.
// Its tests need the build tag programs. README.md lists what is recorded.
package released
