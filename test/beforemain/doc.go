// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package beforemain limits what the two binaries allocate before main. Every command pays for that, and so does each of the
// several provider processes of a Terraform command.
package beforemain
