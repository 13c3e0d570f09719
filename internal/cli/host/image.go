// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package host

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/seal"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nss"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const imageHelp = `Prepare a machine for imaging: run the provisioning steps, then remove machine-specific data. The
holdfast_image resource does both on a temporary machine. With another image builder, run prepare and
seal yourself.

  $ sudo holdfast image prepare steps.json
  $ sudo holdfast image seal -auto-approve && sudo poweroff`

// imageRecord is where completed steps are recorded. It is under /run, so the record does not survive a reboot.
const imageRecord = "/run/holdfast-image"

// imageUploads is where uploaded files wait for their steps. They would not fit into /run, and steps often empty /tmp.
const imageUploads = "/var/lib/holdfast-image"

func imageHost() *provision.Host {
	host := provision.NewHost(imageRecord, "image")
	host.Uploads = imageUploads
	return host
}

var imageReceiveCommand = command.Command{
	Synopsis: "Receive the local files of an image's step",
	Usage:    "STEP",
	Help: `Reads the files of a step from standard input, checks them, and keeps them for image prepare.
The holdfast_image resource runs this command on its build machine.

  $ sudo holdfast image receive app`,
	Define: func(env *command.Env, _ *flag.FlagSet) command.Action {
		return command.WithArg("STEP", func(ctx context.Context, step string) error {
			if err := needRoot("preparing a machine"); err != nil {
				return err
			}
			missing, err := imageHost().Receive(ctx, step, "", env.Stdin)
			if err == nil && len(missing) > 0 {
				return fmt.Errorf("the upload of step %s lacks %s", step, plural.Count(len(missing), "file"))
			}
			return err
		})
	},
}

// stepsFile is the format of the file that image prepare reads.
type stepsFile struct {
	Steps   []agentapi.Step  `json:"steps"`
	Secrets agentapi.Secrets `json:"secrets,omitempty"`
}

var imagePrepareCommand = command.Command{
	Synopsis: "Run the provisioning steps of an image",
	Usage:    "[-json] STEPS.json",
	Help: `Runs the steps in order as root, prints their output without secrets, and stops at the first failure.
A second run resumes there: completed steps are recorded until the next boot. With -, the steps are
read from standard input; use that for secrets.

  $ sudo holdfast image prepare steps.json

Example steps.json:

  {"steps": [{"name": "packages", "timeout": "10m", "retries": 2,
              "shell": {"inline": ["apt-get update -q", "apt-get install -y -q xfsprogs"]}},
             {"name": "motd", "file": {"path": "/etc/motd", "content": "made by holdfast\n"}}]}`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		asJSON := flags.Bool("json", false, "print each event as a line of JSON")
		return command.WithArg("STEPS.json", func(ctx context.Context, file string) error {
			steps, sources, err := readSteps(ctx, env, file)
			if err != nil {
				return err
			}
			if err := needRoot("preparing a machine"); err != nil {
				return err
			}
			tell := func(e provision.Event) { fmt.Fprintln(env.Stdout, eventLine(e)) }
			host := imageHost()
			if err := receiveLocal(ctx, host, steps, sources); err != nil {
				return err
			}
			host.Output = func(step, line string) { fmt.Fprintf(env.Stdout, "step %s | %s\n", step, line) }
			if *asJSON {
				host.Output = func(step, line string) {
					_ = printable.Encode(env.Stdout, event{Step: step, Event: "output", Line: line}, "")
				}
				tell = func(e provision.Event) { _ = printable.Encode(env.Stdout, eventOf(e), "") } // write errors are ignored, as with Fprintln above
			}
			_, err = host.Run(ctx, steps, tell)
			if errors.Is(err, provision.ErrBusy) {
				return &problem.Cause{What: "the machine was not prepared", Why: err.Error(), Next: "Wait for it to finish."}
			}
			return err
		})
	},
}

// readSteps reads the steps and their secrets from a file, or from standard input if file is "-". It also reads
// the local files of those that have no sha256, and thus no earlier image receive.
func readSteps(ctx context.Context, env *command.Env, file string) ([]provision.Step, upload.Sources, error) {
	var r stepsFile
	said, err := command.ReadDocument(env, file, &r, "the provisioning steps cannot be read", "See holdfast image prepare -help for the format.")
	if err != nil {
		return nil, nil, err
	}
	sources, err := upload.ReadAll(ctx, slices.DeleteFunc(slices.Clone(r.Steps), func(s agentapi.Step) bool { return s.SHA256 != "" }))
	if err != nil {
		return nil, nil, err
	}
	steps, err := provision.FromSpec(sources.Pin(r.Steps), r.Secrets)
	if err != nil {
		return nil, nil, said.Locate(renameStepsField(err))
	}
	return steps, sources, said.Locate(renameStepsField(provision.Validate(steps)))
}

// receiveLocal gives the host the sources that are on this machine.
func receiveLocal(ctx context.Context, host *provision.Host, steps []provision.Step, sources upload.Sources) error {
	for _, s := range steps {
		if sources[s.Name] == nil {
			continue
		}
		to := func(ctx context.Context, stream io.Reader, _ int64) ([]int, error) {
			return host.Receive(ctx, s.Name, "", stream)
		}
		if err := sources[s.Name].Send(ctx, to, func(string) {}); err != nil {
			return fmt.Errorf("copy the files of step %s: %w", s.Name, err)
		}
	}
	return nil
}

// renameStepsField rewrites the field path in a validation error from "provision.", as in a node spec, to "steps.", as in this
// command's file.
func renameStepsField(err error) error {
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok {
		return err
	}
	own := *e
	if rest, ok := strings.CutPrefix(e.Field, "provision."); ok {
		own.Field = "steps." + rest
		own.Why = own.Field + strings.TrimPrefix(e.Why, e.Field)
	}
	return &own
}

// event is the JSON form of a provision.Event, or of a line of output.
type event struct {
	Step    string `json:"step"`
	Event   string `json:"event"`
	Attempt int    `json:"attempt,omitempty"`
	Error   string `json:"error,omitempty"`
	Line    string `json:"line,omitempty"`
}

func eventOf(e provision.Event) event {
	out := event{Step: e.Decision.Step, Event: string(e.Kind), Attempt: e.Attempt}
	if e.Err != nil {
		out.Error = e.Err.Error()
	}
	return out
}

// eventLine formats an event as human-readable text.
func eventLine(e provision.Event) string {
	switch e.Kind {
	case provision.EventRetry:
		return fmt.Sprintf("step %s: attempt %d failed, retrying in %v: %v", e.Decision.Step, e.Attempt, e.Wait, e.Err)
	case provision.EventStart:
		return fmt.Sprintf("step %s: %s", e.Decision.Step, e.Decision.Why)
	}
	return fmt.Sprintf("step %s: %s", e.Decision.Step, e.Kind)
}

var imageSealCommand = command.Command{
	Synopsis: "Remove machine-specific data before capturing an image",
	Usage:    "[-auto-approve] [-user NAME]",
	Help: `Removes the host keys, machine ID, random seed, journal, the record of image prepare, and the
authorized_keys of root and of the login user. A machine that boots from the image generates its own
host keys and ID. Run it last: you cannot log in afterwards. It is refused on a cluster node.

  $ sudo holdfast image seal -auto-approve && sudo poweroff`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		approval := command.NewApproval(env, flags, command.RefuseUnattended)
		approval.Alias(flags, "yes")
		name := flags.String("user", env.Getenv("SUDO_USER"), "`user` who logged in to prepare the machine")
		return command.WithoutArgs(func(context.Context) error {
			if !approval.Given() && !approval.Prompts() {
				return command.Usage("-auto-approve or -yes is required: logging in to the machine is impossible afterwards")
			}
			if err := needRoot("sealing a machine"); err != nil {
				return err
			}
			homes := []string{"/root"}
			if *name != "" {
				u, err := nss.Lookup(*name)
				if err != nil {
					return command.Usage("-user %s: %v", *name, err)
				}
				homes = append(homes, u.HomeDir)
			}
			effect := "This removes the host keys, the machine ID and the authorized_keys in " + strings.Join(homes, " and ") + ". Nobody can log in afterwards."
			if err := approval.Confirm(command.Question{Effects: []string{effect}, Text: "Seal this machine?"}); err != nil {
				return err
			}
			removed, err := seal.Seal("/", homes)
			for _, file := range removed {
				fmt.Fprintln(env.Stdout, "removed", file)
			}
			return errors.Join(err, syncFileSystems(removed))
		})
	},
}

// syncFileSystems makes the root file system durable, and those from which files were removed. Unlike sync(2), it does not wait
// for the machine's other disks.
func syncFileSystems(removed []string) error {
	dirs := []string{"/"}
	for _, file := range removed {
		dirs = append(dirs, filepath.Dir(filepath.Join("/", file)))
	}
	for _, dir := range slices.Compact(dirs) {
		f, err := os.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(unix.Syncfs(int(f.Fd())), f.Close()); err != nil {
			return fmt.Errorf("syncing the file system of %s: %w", dir, err)
		}
	}
	return nil
}
