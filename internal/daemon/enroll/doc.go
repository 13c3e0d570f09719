// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package enroll obtains and renews the certificate of a client node (Keeper), and signs it on a server (Issuer). The engine
// decides who may have one.
//
// # Trust
//
// A node sends its token only to a peer with a server's certificate, issued by a CA that the node trusts or by a successor of
// one (pki.Succeeds). It then adopts that server's CAs. A CA that the cluster has dropped is not trusted again, even if it
// is still in the configured CA file. An external CA has no successors, so it authenticates servers for as long as it is in that file.
//
// # On disk
//
//	node.key  created once; it never leaves the machine, and proves to a server that a renewal comes from the same node
//	ca.crt    the CAs of the last server that was contacted
//	node.crt  the current certificate, followed by its issuer if that is an enrollment authority
//
//	authorities.crt  the enrollment authorities, which verify other client nodes and never a server
//
// Each file is replaced atomically. If a crash leaves a set that does not match, the node enrolls again at its next start.
package enroll
