// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package transfer

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// choiceTimeout is how long a command that needs no other input waits for the choice. Scripts without
// -secrets must complete even if they run on an unattended terminal.
const choiceTimeout = time.Minute

func isSecretStorage(s string) bool {
	return s == settings.SecretsHashed || s == settings.SecretsReadable
}

func defineSecrets(flags *flag.FlagSet, choice *string) {
	flags.Func("secrets", "`storage` of token secrets in Holdfast: hashed, or readable as in Consul; sets acl.secret_storage", func(s string) error {
		if *choice = s; !isSecretStorage(s) {
			return fmt.Errorf("use %s or %s", settings.SecretsHashed, settings.SecretsReadable)
		}
		return nil
	})
}

// askSecrets prompts for the value of -secrets if a terminal is attached and the target has no value yet. It returns ""
// if there is no choice, in which case the migration stores hashes and warns. If timeout is not 0, it waits at most that
// long, and standard input must not be read afterwards.
func askSecrets(ctx context.Context, env *command.Env, from, to *migrate.Info, timeout time.Duration) string {
	if !env.Interactive() || !migrate.NeedsSecretsChoice(from, to) {
		return ""
	}
	env.DiscardInput()
	return promptSecrets(ctx, env.Stdin, env.Stderr, timeout)
}

func promptSecrets(ctx context.Context, in io.Reader, out io.Writer, timeout time.Duration) string {
	fmt.Fprintf(out, "Choose how Holdfast stores the secrets of tokens. Clients keep their tokens either way.\n\n  %s: %s.\n\n  %s: %s.\n\n",
		settings.SecretsHashed, migrate.HashedEffects, settings.SecretsReadable, migrate.ReadableEffects)
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
		fmt.Fprintf(out, "Without an answer within %v, only hashes are stored.\n", timeout)
	}
	lines := bufio.NewScanner(in)
	for {
		fmt.Fprintf(out, "Enter %s or %s, or use -secrets: ", settings.SecretsHashed, settings.SecretsReadable)
		scanned := make(chan bool, 1)
		go func() { scanned <- lines.Scan() }() // runs until the process exits if nothing is typed
		select {
		case <-ctx.Done():
		case ok := <-scanned:
			if answer := strings.TrimSpace(lines.Text()); isSecretStorage(answer) {
				return answer
			} else if ok {
				continue
			}
		}
		fmt.Fprintln(out)
		return ""
	}
}
