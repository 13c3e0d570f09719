// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package host

import (
	"context"
	"flag"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enginebinary"
)

var agentUpgradeEngineCommand = command.Command{
	Synopsis: "Use this binary when the engine next starts",
	Usage:    "",
	Help: `After an upgrade, an engine keeps using its previous binary, even after a crash, until it is
restarted deliberately. holdfast-engine.service runs this command when the engine stops, so that
"systemctl restart holdfast-engine" switches to the new binary. It does nothing after a crash, which
systemd reports in SERVICE_RESULT. A binary that failed to start is not tried again.

  $ sudo holdfast agent upgrade-engine`,
	Define: func(env *command.Env, _ *flag.FlagSet) command.Action {
		return command.WithoutArgs(func(context.Context) error {
			if result := env.Getenv("SERVICE_RESULT"); result != "" && result != "success" {
				return nil
			}
			if err := needRoot("upgrading the engine binary"); err != nil {
				return err
			}
			own, err := os.Executable()
			if err != nil {
				return err
			}
			return enginebinary.New(own, filepath.Dir(own)).Offer()
		})
	},
}
