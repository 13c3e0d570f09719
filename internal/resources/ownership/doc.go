// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package ownership decides whether the resources of one plan agree on who manages each key and ACL object. It does no I/O.
//
// Terraform plans each resource on its own, in any order, and applies the plan in a new process. A creation receives nothing
// from its plan, and is not ordered against the destruction of an unrelated resource. It cannot wait for one either, because
// it may occupy the slot that the destruction needs. An object therefore changes its owner in three steps:
//
//   - The plan refuses every change whose result would depend on the order. Each resource enters its Intent into the Ledger,
//     and whichever of two conflicting resources is planned second gets the Conflict.
//   - A creation adopts an existing object that equals its configuration. Its plan warns about that, or that it cannot tell.
//   - A destruction leaves an object that another resource has taken.
//
// Each provider configuration has its own process, so a Ledger and env.Adoptions see neither aliases nor other states. An adoption
// is therefore also marked on the object. An ACL object and the nodes of a pool record a claim, which other writes keep. A key has no
// field for one, so package keys creates it again with the same value, and other writes keep that CreateIndex.
package ownership
