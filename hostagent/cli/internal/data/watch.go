// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"
)

var watchCommand = command.Command{
	Synopsis: "Watch keys, services, nodes, checks or events for changes",
	Usage:    "[options] -key KEY | -prefix PREFIX | -type TYPE [COMMAND [ARGUMENTS]]",
	Help: `Prints the current data, and again after each change, as one line of JSON in the format of Consul's
HTTP API. With COMMAND, it runs that instead, one invocation at a time, with the JSON on standard
input and the index in CONSUL_INDEX. If COMMAND fails, the watch exits with its status.

  -type key -key KEY            a key; null if it does not exist
  -type keyprefix -prefix KEY   all keys with the prefix; null if no key matches
  -type services                the names of all services, with their tags
  -type service -service NAME   the instances of a service, with their nodes and checks; also -tag, -passingonly
  -type nodes                   the nodes of the catalog
  -type checks                  all checks, or those of a -service or in a -state
  -type event                   the events that the node has received, then each new one; also -name

A slow consumer can miss intermediate values, but never the latest. A node keeps the last 256
events. The watch continues through elections and while no node responds.

  $ holdfast watch -once -key config/greeting
  $ holdfast watch -once -prefix config/ 'cat > config.json'
  $ holdfast watch -once -type service -service web -passingonly true
  $ holdfast watch -once -type checks -state critical 'cat > critical.json'
  $ timeout 1 holdfast watch -key config/greeting || true
  $ timeout 1 holdfast watch -prefix config/ cat || true`,
	Verbatim: 1,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var o watch
		o.Define(env, flags)
		o.DefinePartition(flags)
		flags.StringVar(&o.kind, "type", "", "`type` of the watch: key, keyprefix, services, service, nodes, checks or event; implied by\n-key and -prefix")
		flags.StringVar(&o.key, "key", "", "the `key` to watch")
		flags.StringVar(&o.prefix, "prefix", "", "watch all keys with this `prefix`")
		o.defineCatalog(flags)
		flags.BoolVar(&o.stale, "stale", false, "allow stale responses from the queried node, even if it is not the leader")
		flags.BoolVar(&o.once, "once", false, "exit after the first result, as consul watch does without COMMAND")
		flags.BoolVar(&o.shell, "shell", true, "run a single-argument COMMAND in a shell")
		return func(ctx context.Context, args []string) error {
			given := map[string]bool{}
			flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
			if err := o.check(given); err != nil {
				return err
			}
			o.once = o.once || env.Name == command.ConsulName && len(args) == 0
			return o.run(ctx, args)
		}
	},
}

type watch struct {
	command.Target
	kind, key, prefix  string
	stale, once, shell bool

	service, state, event string
	passing               bool
	only                  api.Choice
	heard                 []string // IDs of events, the last ones
}

func (o *watch) run(ctx context.Context, words []string) error {
	if len(words) > 0 {
		if _, _, err := commandLine(words, o.shell); err != nil {
			return err
		}
	}
	c, _, done, err := o.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	signals, release := catchSignals()
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes := make(chan change) // taken one by one, so that a slow command gets the last
	failed := make(chan error, 1)
	go func() { failed <- o.follow(ctx, c, changes) }()
	for {
		select {
		case s := <-signals:
			return signalled(s)
		case err := <-failed:
			return err
		case now := <-changes:
			if err := o.handle(now, words, signals); err != nil || o.once {
				return err
			}
		}
	}
}

// change is what is there now, in JSON.
type change struct {
	json  []byte
	index uint64
	idle  bool // nothing has happened, whatever was there before
}

// watchWait is how long one question for a change waits, and watchSlack after which a node that was to answer hangs.
const watchWait, watchSlack = 5 * time.Minute, 30 * time.Second

// follow sends what is there, and then each change. Its error is that of the first question: what fails later may pass.
func (o *watch) follow(ctx context.Context, c *api.Client, changes chan<- change) error {
	var last []byte
	var index uint64
	told := false
	for {
		now, err := o.look(ctx, c, index)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && last == nil:
			return err
		case err != nil:
			if !told {
				fmt.Fprintf(o.Env.Stderr, "Note: no answer, trying again: %v\n", err)
			}
			told, index = true, 0
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
			continue
		}
		if told = false; now.index < index {
			index = 0 // the cluster was restored, or it is that of an event
		} else {
			index = now.index
		}
		if bytes.Equal(now.json, last) || last != nil && now.idle {
			continue
		}
		select {
		case changes <- now:
			last = now.json
		case <-ctx.Done():
		}
	}
}

// handle prints a change, or has the command know it.
func (o *watch) handle(now change, words []string, signals <-chan os.Signal) error {
	if len(words) == 0 {
		_, err := o.Env.Stdout.Write(now.json)
		return err
	}
	child, err := startChild(o.Env, words, o.shell, io.Reader(bytes.NewReader(now.json)), "CONSUL_INDEX="+strconv.FormatUint(now.index, 10))
	if err != nil {
		return err
	}
	for {
		select {
		case <-child.ended:
			if code := child.code(); code != 0 {
				return code
			}
			return nil
		case s := <-signals:
			child.signal(s)
			<-child.ended
			return signalled(s)
		}
	}
}
