// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package host

import (
	"context"
	"flag"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/program"
)

var agentUpgradeEngineCommand = command.Command{
	Synopsis: "Use this binary when the engine next starts",
	Usage:    "",
	Help: `An engine goes on with its own program after an upgrade, also after a crash, until somebody
restarts it. holdfast-engine.service runs this command when the engine has stopped, so that
` + "`systemctl restart holdfast-engine`" + ` is such a restart. After a crash, which systemd tells it by
SERVICE_RESULT, it does nothing. A program with which the engine did not come up is not tried
again.

  $ sudo holdfast agent upgrade-engine`,
	Define: func(env *command.Env, _ *flag.FlagSet) func(context.Context, []string) error {
		return func(_ context.Context, args []string) error {
			if err := command.NoArgs(args); err != nil {
				return err
			}
			if result := env.Getenv("SERVICE_RESULT"); result != "" && result != "success" {
				return nil
			}
			if err := needRoot("the engine's program"); err != nil {
				return err
			}
			own, err := os.Executable()
			if err != nil {
				return err
			}
			return program.New(own, filepath.Dir(own)).Offer()
		}
	},
}
