// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package quorum decides who begins a cluster's log and who is a member of it.
// It is pure: what is known of the servers goes in, at most one step comes out, or
// why there is none. The engine does the step and asks again.
//
// Two facts carry it. A server that lost its log has forgotten its votes and what
// it acknowledged, so it may never be counted as the one that it was: it
// joins under another ID. And no log is begun before every server has promised
// to begin with the others, so that a blank server which meets a log knows that
// it has forgotten one, and does not begin another beside it.
package quorum
