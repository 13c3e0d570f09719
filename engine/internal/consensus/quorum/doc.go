// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package quorum decides how a cluster is bootstrapped and how its membership changes. Its functions are pure: they
// take what is known about the servers, and return at most one step or the reason to wait. The engine performs the step
// and calls again.
//
// Safety rests on two rules:
//
//  1. A server that lost its log has forgotten its votes and acknowledgements, so it must never count as the server
//     that it was. It joins under a new ID.
//  2. No log is bootstrapped until every server has durably promised to take part. A blank server that finds an
//     existing log therefore knows that it has lost its own, and does not bootstrap a second one.
package quorum
