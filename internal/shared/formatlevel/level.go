// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package formatlevel numbers the format levels.
//
// A level is the version of everything that the servers of a partition write for each other: operations in the log and
// records in snapshots. A server stops at an operation or record that it does not know. The features of a level are
// therefore written only once every server supports it and the partition has been raised to it. The level is replicated
// state and never decreases, so a binary that lacks it can no longer open the data.
package formatlevel

// The levels, in order. To add one, insert it above next. The names in the comments are those of package kv.
const (
	// V1 is the format of release 0.1.0.
	V1 = iota + 1
	// V2 adds OpLevel itself, OpLoad and OpSwitch.
	V2
	// V3 adds sessions, locks and transactions: OpSession to OpTxn, and their tables.
	V3
	// V4 adds the catalog: OpCatalog, with its verbs, queries, tables and settings.
	V4
	// V5 adds tokens, policies, roles and prepared queries: OpObjects, with its verbs, tables and settings.
	V5
	// V6 makes replicas byte-equal. It adds OpExpireDelay, the tables of lock delays and lock indexes, and KeepACLs.
	V6
	// V7 adds ACL objects with an owner (auth methods, binding rules, login tokens), enroll rules, IfUnchanged, OpAdvance,
	// further settings, and Ports, Locality, Proxy and Connect in the catalog.
	V7
	// V8 adds OpIdle, the table of idle timers, and the settings for repairs, scrubbing and the exit after a long stall.
	V8
	// V9 adds Settings.Founded to snapshots, and the settings for exact rules, agent tokens, key lists, the ACL bootstrap
	// and link-local checks.
	V9
	// V10 adds the settings for the quotas of key prefixes and for revoked certificates, signed events, TxnOp.Skip, and the
	// limit on the origins of commands.
	V10
	// V11 adds templated policies, further forms of rules, readable secrets, values up to LargestValueBytes, the time of a
	// check's last change, and the settings for readable secrets, autopilot and strict registrations.
	V11
	// V12 adds the summaries of evicted tombstones, the indexes of the last change of permissions, and Command.KeepUnchanged
	// with its setting.
	V12
	// V13 adds the settings for the rates of single clients.
	V13
	// V14 adds the history of keys: OpHistory, OpPurge and OpRestoreKeys, the time of a log entry, the author of a command, and
	// their settings.
	V14
	// V15 adds the value ExitIfBlocked of SettingMaxSyncExit.
	V15
	// V16 adds OpStage and OpRevert with their records, and the description and the address in the author of a command.
	V16
	// V17 adds the settings that list the enrollment authorities.
	V17
	// V18 adds the revocations of secrets with Discard, the settings that revoke single certificates, the claims of ACL objects,
	// the name of a run in the author of a command, the recursive deletion that refuses locked keys, and the time of a lock.
	V18

	next
)

// Latest is the newest level that this binary supports.
const Latest = next - 1

// Floor is the lowest level at which a partition serves. It is the newest level of the previous release, which can therefore
// still run beside this one. Only the state machine and the readers of files know the levels below it.
const Floor = V17
