// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"

// This file declares the tables of the state machine and the operations that change them. A new table needs its
// entries here, a file with the code that writes and reads its rows, and a new level in level.go.

// tableID identifies a table. The values are on disk: never renumber one.
type tableID byte

const (
	noTable          tableID = 0  // the table of queries that read keys
	tableSessions    tableID = 1  // sessions by their ID (session.go)
	tableLocks       tableID = 2  // the keys that a session holds, each with the session's ID (lock.go)
	tableNodes       tableID = 3  // catalog.go
	tableServices    tableID = 4  // catalog.go
	tableChecks      tableID = 5  // catalog.go
	tableNews        tableID = 6  // catalog.go
	tableACL         tableID = 7  // object.go
	tableQueries     tableID = 8  // object.go
	tableDelays      tableID = 9  // the keys that are under a lock delay (delay.go)
	tableLockIndexes tableID = 10 // the LockIndex of keys that a restore removed (load_locks.go)
	tableIdle        tableID = 11 // the idle timers of sessions and nodes (idle.go)
)

// tableDefs declares every table. Replicas of different versions must agree on it, so a released entry never changes.
var tableDefs = [...]tableDef{
	tableSessions:    {name: "sessions", since: OpSession, restore: restoreReplaces, query: QuerySessions},
	tableLocks:       {name: "locks", since: OpSession, restore: restoreReplaces},
	tableNodes:       {name: "nodes", since: OpCatalog, restore: restoreReplaces, catalog: true, query: QueryNodes},
	tableServices:    {name: "services", since: OpCatalog, restore: restoreReplaces, catalog: true, query: QueryServices},
	tableChecks:      {name: "checks", since: OpCatalog, restore: restoreReplaces, catalog: true, query: QueryChecks},
	tableNews:        {name: "catalog_indexes", since: OpCatalog, restore: restoreReplaces, catalog: true, query: QueryCatalog},
	tableACL:         {name: "acl", since: OpObjects, restore: restoreReplaces, catalog: true, query: QueryACL},
	tableQueries:     {name: "prepared_queries", since: OpObjects, restore: restoreReplaces, catalog: true, query: QueryPrepared},
	tableDelays:      {name: "lock_delays", since: OpExpireDelay, restore: restoreKeeps},
	tableLockIndexes: {name: "lock_indexes", since: OpExpireDelay, restore: restoreKeeps},
	tableIdle:        {name: "idle_timers", since: OpIdle, restore: restoreClears},
}

// tables is the first unused ID.
const tables = tableID(len(tableDefs))

// Op is what a command does. The values are on disk: never renumber one.
type Op byte

const (
	// OpPut sets Key to Value and Flags.
	OpPut Op = 1
	// OpDelete removes Key. A missing key is not an error.
	OpDelete Op = 2
	// OpDeleteTree removes every key that starts with Key, all keys where it
	// is empty.
	OpDeleteTree Op = 3
	// OpCAS puts if Key's ModifyIndex is Index, or if Index is 0 and the key does not exist.
	OpCAS Op = 4
	// OpDeleteCAS deletes if Key's ModifyIndex is Index. As in Consul, a key
	// that is already gone is a success.
	OpDeleteCAS Op = 5
	// OpSettings atomically applies the changes in Settings to the cluster settings.
	OpSettings Op = 6
	// OpBarrier changes nothing. Its result confirms that all earlier entries are applied.
	OpBarrier Op = 7
	// OpLevel raises the partition's level to Index. Nothing visible to clients changes, so the partition's index does
	// not advance, except from 0 to 1.
	OpLevel Op = 8
	// OpLoad adds the exported keys in Value to the load named Key. Index is the number of keys sent before. If it is
	// 0, a new load replaces any other.
	OpLoad Op = 9
	// OpSwitch replaces all keys with the load named Key, if the load has Index keys and the checksum in Value.
	// Otherwise it discards the load and leaves the keys unchanged.
	OpSwitch Op = 10
	// OpSession creates the session with the ID Key and the definition in Value (see NewSession). The result is not OK
	// if the ID exists.
	OpSession Op = 11
	// OpEndSession invalidates the session Key, and releases or deletes the keys that it holds.
	OpEndSession Op = 12
	// OpLock puts Key and locks it for Session, unless another session holds it.
	OpLock Op = 13
	// OpUnlock puts Key and releases its lock, if Session holds it.
	OpUnlock Op = 14
	// OpTxn atomically applies the operations in Value (see AppendTxn). The result's message is an encoded TxnResult.
	OpTxn Op = 15
	// OpCatalog is like OpTxn, but also permits operations on nodes, services and checks. The partition's index
	// advances only if keys or sessions are involved. The result's message is empty if there are no entries or errors.
	OpCatalog Op = 16
	// OpObjects is like OpCatalog, but also permits operations on objects (object.go).
	OpObjects Op = 17
	// OpExpireDelay removes the lock delay of Key if it started at Index. The partition's index does not change.
	OpExpireDelay Op = 18
	// OpAdvance raises the indexes of the partition and of its catalog above Index (advance.go).
	OpAdvance Op = 19
	// OpIdle starts, stops or advances the idle timers of sessions (idle.go). The partition's index does not change.
	OpIdle Op = 20
	// OpHistory gives the history the policy in Value at the time Index, and removes its changes up to the time Flags
	// (history.go). The partition's index does not change.
	OpHistory Op = 21
	// OpPurge removes the history of the key or prefix Key.
	OpPurge Op = 22
	// OpRestoreKeys returns the key or prefix Key to the time in Value, unless an affected key has changed after Index
	// (history_restore.go).
	OpRestoreKeys Op = 23
	// OpStage adds the edits in Value to the stage named Key (stage.go). Flags is the number of edits sent before.
	OpStage Op = 24
	// OpRevert atomically applies the edits in Value, or those of the stage named Key, to the keys that have not changed after
	// Index (revert.go).
	OpRevert Op = 25
)

// opDefs declares every operation. Replicas of different versions must agree on the level and the effect of each, so
// neither changes after a release.
var opDefs = [...]opDef{
	OpPut:        {name: "put", level: formatlevel.V1, apply: (*txn).applyPut, needsKey: true, grows: putGrows},
	OpDelete:     {name: "delete", level: formatlevel.V1, apply: (*txn).applyDelete, needsKey: true, addsData: never},
	OpDeleteTree: {name: "delete-tree", level: formatlevel.V1, apply: (*txn).applyDeleteTree, addsData: never},
	OpCAS:        {name: "cas", level: formatlevel.V1, apply: (*txn).applyCAS, needsKey: true, grows: putGrows},
	OpDeleteCAS:  {name: "delete-cas", level: formatlevel.V1, apply: (*txn).applyDeleteCAS, needsKey: true, addsData: never},
	OpSettings:   {name: "settings", level: formatlevel.V1, apply: (*txn).applySettings, validate: (*Command).validateSettings, addsData: never},
	OpBarrier:    {name: "barrier", level: formatlevel.V1, apply: func(*txn, *frame, *Result) {}, addsData: never},

	OpLevel:  {name: "level", level: loadLevel, index: indexUnmanaged, apply: (*txn).raise, validate: (*Command).validateLevel, addsData: never},
	OpLoad:   {name: "load", level: loadLevel, apply: (*txn).addToLoad, validate: (*Command).validateLoad},
	OpSwitch: {name: "switch", level: loadLevel, apply: (*txn).switchToLoad, addsData: never},

	OpSession:    {name: "session", level: sessionLevel, apply: (*txn).newSession, validate: (*Command).validateSession, checkValue: checkSession},
	OpEndSession: {name: "end-session", level: sessionLevel, apply: (*txn).applyEndSession, needsKey: true, addsData: never},
	OpLock:       {name: "lock", level: sessionLevel, apply: (*txn).applyLock, needsKey: true, grows: lockGrows},
	OpUnlock:     {name: "unlock", level: sessionLevel, apply: (*txn).applyUnlock, needsKey: true, addsData: unlockAddsData},
	OpTxn:        {name: "txn", level: sessionLevel, apply: (*txn).transact, validate: (*Command).validateTxn, addsData: txnAddsData, grows: txnGrows},

	OpCatalog: {name: "catalog", level: catalogLevel, index: indexIfKeys, apply: (*txn).transact, validate: (*Command).validateTxn, addsData: txnAddsData, grows: txnGrows},
	OpObjects: {name: "objects", level: objectLevel, index: indexIfKeys, apply: (*txn).transact, validate: (*Command).validateTxn, addsData: txnAddsData, grows: txnGrows},

	OpExpireDelay: {name: "expire-delay", level: strictLevel, index: indexUnmanaged, apply: (*txn).expireDelay, needsKey: true, addsData: never},
	OpAdvance:     {name: "advance", level: formatlevel.V7, index: indexUnmanaged, apply: (*txn).advance, validate: (*Command).validateAdvance, addsData: never},
	OpIdle:        {name: "idle", level: formatlevel.V8, index: indexUnmanaged, apply: (*txn).idle, validate: (*Command).validateIdle, addsData: never},

	OpHistory:     {name: "history", level: historyLevel, index: indexUnmanaged, apply: (*txn).setHistory, checkValue: checkHistoryPolicy, addsData: never},
	OpPurge:       {name: "purge", level: historyLevel, apply: (*txn).purge, addsData: never},
	OpRestoreKeys: {name: "restore-keys", level: historyLevel, apply: (*txn).restoreKeys, validate: (*Command).validateRestoreKeys, checkValue: checkRestorePoint, addsData: restoreGrows},

	OpStage:  {name: "stage", level: revertLevel, apply: (*txn).addToStage, needsKey: true, validate: (*Command).validateRevert, checkValue: checkRevert, addsData: revertGrows},
	OpRevert: {name: "revert", level: revertLevel, apply: (*txn).revert, validate: (*Command).validateRevert, checkValue: checkRevert, addsData: revertGrows},
}

// maxOp is the highest operation.
const maxOp = Op(len(opDefs) - 1)
