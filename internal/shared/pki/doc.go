// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package pki creates and stores the certificates of a cluster: its certificate authority (CA), and one certificate per
// node and per client. It builds TLS configurations that reload the files without a restart.
//
// # Identities
//
// Every certificate has exactly one URI, which identifies its holder:
//
//	holdfast://<cluster id>/ca
//	holdfast://<cluster id>/node/<name>
//	holdfast://<cluster id>/client/<name>
//
// A peer is identified by this URI alone, and only if one of the cluster's CAs signed its certificate. A CA of another
// cluster is refused when it is read, so it cannot be trusted by mistake. Additional DNS names and IP addresses are for
// clients that verify a server by its address.
//
// A client node's certificate has the organizational unit "client-node". Every other node certificate allows its node
// to be a server. Certificates of an external CA carry their role in a DNS name instead: see Scope.
//
// # On disk
//
// The directory has mode 0700. Its files have mode 0600, are named as in CockroachDB, and are replaced atomically and
// durably:
//
//	ca.crt              the trusted CAs, newest first; two during a CA rotation
//	ca.key              the newest CA's key, encrypted with age (filippo.io/age) to host.key
//	host.key            this host's own key, an age identity; it never leaves the host
//	node.crt, node.key  this node's certificate and its key
//	request.key         a client node's next key, while a server signs its request
//	signer.key          the CA key, unencrypted; only among the copies for an engine that enrolls client nodes
//	external.json       certificates of an external CA that replace all of these; see Keyring.SetExternal
//	client.NAME.crt, client.NAME.key
//	pki.json            in an agent's directory: its cluster and node, and any CA that is
//	                    being installed; see Keyring
//
// ca.key and host.key are needed only on hosts that sign certificates. If host.key is in the same directory, the
// encryption protects only separate copies of ca.key. To protect the whole disk, keep the host key on another disk.
//
// A certificate and its key are separate files, so a crash between the two writes leaves a mismatched pair. Such a pair
// is refused when it is loaded, and a running process keeps its previous pair.
//
// # Guarantees
//
// A file is refused if it is unusable, if other users could replace it, or if they could read a key in it. A Refusal
// names the file, the field, the actual and required values, and the remedy. With Scope.Rules, what Consul starts with is
// reported by Certs.Weaknesses instead. Generated keys are ECDSA P-256.
// Connections use TLS 1.3, or for HTTPS optionally 1.2, without session resumption, so every new connection is verified against the current
// certificates. Open connections are not affected when certificates change.
//
// # Limitations
//
// There are no revocation lists: a certificate is valid until it expires or its CA is retired. The package does not
// distribute anything. An operator or package rotation carries certificates and the encrypted CA key to other servers.
package pki
