// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package provision applies an ordered list of steps to a host. A step writes or uploads files, or runs commands, like a
// declarative version of Packer's provisioners. The host agent uses the package for the steps in a node's spec.
//
// Each step has a hash of everything that determines its effect. The host records the hash of each completed step, so
// an edited step appears in the plan and runs again, and an unchanged step is skipped. MakePlan is a pure function of
// the wanted steps, the record and the files on disk. Host observes, runs the steps and updates the record.
//
//	wanted steps ─┐
//	record ───────┼─▶ MakePlan ─▶ Plan ─▶ for each step: "started" ─▶ act ─▶ "finished"
//	files on disk ┘                               └─ record, durable ───────────┘
//
// Packer runs all provisioners on a new machine every time. A host is long-lived, so the rules differ:
//
//   - An edited step runs again, but later steps do not, unless it has then = "all".
//   - A file that was changed on disk is rewritten, unless a later step did that. The steps from the one that wrote the
//     file to the one that changed it then run together or not at all.
//   - A step that was started but has no recorded result, because the machine or the agent crashed, runs again. Steps
//     must therefore be idempotent.
//   - A step that was removed from the list, or no longer applies to this node, is forgotten. Its effects remain.
//   - Steps are identified by name. Moving a step changes nothing, and renaming it creates a new step.
//
// The host's directory contains these files, which are replaced atomically and are readable only by their owner:
//
//	provision.record  magic, version, checksum and the record (see record.go)
//	provision.key     32 random bytes, the HMAC key with which secrets are hashed
//	provision.lock    locked during a run; a concurrent run gets ErrBusy
//	files/STEP.json   the state of a step's uploaded files, and the last step that has changed its files (see traces.go)
//	uploads/STEP/     files that wait for their step (see package upload)
//
// A secret value never appears in a record, plan, event, error or command line. It reaches a command through the
// environment, and a file through its content. The secrets of all steps, and each of their lines, are redacted from the
// command output in errors. Values that a command derives from a secret are not redacted. If the key is lost, steps
// with secrets appear changed. Short values that are not secret appear verbatim in the record and the plan.
//
// A secret may be known only by name, as in an agent that restarted after the steps ran. Steps that were completed with
// that secret then count as unchanged, a step that needs it cannot run, and no command output is shown.
//
// A command runs in its own session, and its text is not in any argument list. Its process group is killed when it
// exits, so services must be started through systemd. A process that calls setsid escapes this. A timeout cannot end
// a file step, which blocks for as long as its disk hangs.
package provision
