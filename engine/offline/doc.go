// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package offline works on a cluster's data without a running node. It saves and reads snapshot archives, lists and
// downloads the backups at a destination, and salvages the stores of a stopped server. It makes these parts of
// engine/internal available to the commands of this module.
package offline
