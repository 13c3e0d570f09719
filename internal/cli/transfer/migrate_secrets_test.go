// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package transfer

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestPromptSecrets(t *testing.T) {
	for typed, want := range map[string]string{"readable\n": settings.SecretsReadable, "\nyes\n hashed \n": settings.SecretsHashed, "\n": ""} {
		if got := promptSecrets(t.Context(), strings.NewReader(typed), io.Discard, 0); got != want {
			t.Errorf("%q: got %q, want %q", typed, got, want)
		}
	}
}

func TestUnattendedTerminalDoesNotStopAScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		terminal, keyboard := io.Pipe()
		defer keyboard.Close()
		start := time.Now()
		if got := promptSecrets(t.Context(), terminal, io.Discard, choiceTimeout); got != "" || time.Since(start) != choiceTimeout {
			t.Errorf("got %q after %v", got, time.Since(start))
		}
	})
}
