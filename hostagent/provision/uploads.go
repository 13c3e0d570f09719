// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
)

const uploadsName = "uploads"

func (h *Host) inbox(step string) upload.Inbox { return upload.Inbox(filepath.Join(h.Uploads, step)) }

// Receive keeps the files of a stream until the named step runs, and returns the indexes of those that are still missing.
// destination is the step's path, or empty for scripts. See package upload.
func (h *Host) Receive(ctx context.Context, step, destination string, stream io.Reader) (missing []int, err error) {
	if e := checkName("step", step); e != nil {
		return nil, e
	}
	if destination != "" && !cleanPath(destination) && !directoryPath(destination) {
		return nil, bad("path", destination, "not a clean absolute path", "Use the path of the step.")
	}
	to, err := h.destination(step, destination)
	if err != nil {
		return nil, err
	}
	return h.inbox(step).Receive(ctx, stream, to)
}

func (h *Host) destination(step, path string) (upload.Destination, error) {
	to := upload.Destination{Path: path}
	t, err := h.trace(step)
	if t.Placed != nil {
		to.Last = *t.Placed
	}
	return to, err
}

// place runs a step that has a source.
func (h *Host) place(ctx context.Context, s *Step) error {
	uid, gid, err := s.File.ids()
	if err != nil {
		return err
	}
	if uid < 0 {
		uid = os.Geteuid()
	}
	if gid < 0 {
		gid = os.Getegid()
	}
	to, err := h.destination(s.Name, s.File.Path)
	if err != nil {
		return err
	}
	return h.inbox(s.Name).Place(ctx, s.SHA256, to, upload.Owner{UID: uid, GID: gid}, func(placed upload.Placement) error {
		return h.saveTrace(s.Name, trace{Placed: &placed})
	})
}

// completeInboxes protects the uploads of a plan from the steps that run before them. Such a step may delete a file that
// was not sent because the destination had it.
func (h *Host) completeInboxes(ctx context.Context, steps []Step, plan Plan) error {
	first := slices.IndexFunc(plan, Decision.Runs)
	for i, s := range steps {
		if i == first || !plan[i].Runs() || s.File == nil || !s.uploads() {
			continue
		}
		to, err := h.destination(s.Name, s.File.Path)
		if err == nil {
			err = h.inbox(s.Name).Complete(ctx, s.SHA256, to)
		}
		if err != nil {
			return &StepError{Step: s.Name, Err: err}
		}
	}
	return nil
}

// sweepInboxes deletes the uploads of the steps that a plan does not run.
func (h *Host) sweepInboxes(plan Plan) error {
	inboxes, err := os.ReadDir(h.Uploads)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, in := range inboxes {
		if slices.ContainsFunc(plan, func(d Decision) bool { return d.Step == in.Name() && d.Runs() }) {
			continue
		}
		if err := h.removeInbox(in.Name()); err != nil {
			return err
		}
	}
	return nil
}

func (h *Host) removeInbox(step string) error { return os.RemoveAll(string(h.inbox(step))) }
