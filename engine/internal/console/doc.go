// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package console serves the web console.
//
// /ui is a static application (assets/app). It shows the cluster's health, services, nodes, keys, sessions and ACLs, and gets
// all of them from the public HTTP API with the user's token. The console has no permissions of its own. The paths of Consul's
// UI redirect to its pages.
//
// One section, which /ui/node also opens, shows a server in detail. It polls /ui/data every second for the server's state
// and new samples, and draws the charts with uPlot. With ?node=NAME, any other server forwards that request.
//
//	Source ──1/s──▶ sampler ──▶ history (ring 1 s × 10 min, ring 10 s × 6 h)
//	   │                            │
//	   ▼                            ▼
//	state and verdicts ──────▶ GET /ui/data
//
// The package serves only GET and HEAD, and only from memory, so it works while every disk hangs. Its memory is
// allocated at the start, and its history starts with the process. The Content-Security-Policy allows only this origin's
// scripts and styles, and none inline.
package console
