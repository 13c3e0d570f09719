// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package logstoretest is the conformance suite for implementations of logstore.Store. It writes only through the store
// under test, in the test's temporary directories.
package logstoretest
