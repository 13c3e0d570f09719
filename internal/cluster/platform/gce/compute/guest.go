// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// keysPath is the guest attribute namespace in which the guest agent publishes sshd's host keys. Each attribute maps a
// key type to the key in base64.
const keysPath = "hostkeys/"

// AwaitHostKeys waits for a machine to publish its host keys, with patience as the timeout. If patience is zero, it
// reads them once, and returns nil if they are missing or the credentials may not read them.
func (c *Client) AwaitHostKeys(ctx context.Context, i model.Instance, patience time.Duration) ([]string, error) {
	give := time.Now().Add(patience)
	for pause := c.InitialBackoff; ; pause = min(pause*2, 5*time.Second) {
		keys, err := c.ReadHostKeys(ctx, i)
		missing := errors.Is(err, model.ErrNotFound) || err == nil && len(keys) == 0
		switch {
		case err == nil && len(keys) > 0:
			return keys, nil
		case patience == 0 && (missing || errors.Is(err, model.ErrPermission)):
			return nil, nil
		case !missing:
			return nil, WithAdvice("its host keys are not known", err)
		case time.Now().Add(pause).After(give):
			return nil, c.bootError(ctx, i)
		}
		if err := gax.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// ReadHostKeys returns the host keys that a machine has published so far.
func (c *Client) ReadHostKeys(ctx context.Context, i model.Instance) (keys []string, err error) {
	err = c.do(ctx, "instances.getGuestAttributes", i.Name, func(ctx context.Context) error {
		got, err := c.instances.GetGuestAttributes(ctx, &computepb.GetGuestAttributesInstanceRequest{
			Project: c.project, Zone: i.Zone, Instance: i.Name, QueryPath: new(keysPath)}, noRetry)
		keys = nil
		for _, item := range got.GetQueryValue().GetItems() {
			keys = append(keys, item.GetKey()+" "+item.GetValue())
		}
		return err
	})
	return keys, err
}

// ErrNoHostKeys is returned for a machine that does not publish its host keys in time.
var ErrNoHostKeys = errors.New("its guest agent wrote no host keys")

// bootError returns the error for a machine that does not come up, including the end of its serial console output.
func (c *Client) bootError(ctx context.Context, i model.Instance) error {
	return &problem.Cause{What: "machine " + i.Name + " does not come up", Err: fmt.Errorf("%w\n%s", ErrNoHostKeys, c.SerialOutput(ctx, i)),
		Next: "The image needs Google's guest agent, and the machine needs access to its metadata server. Otherwise, specify a known_hosts file."}
}

// SerialOutput returns the last lines of a machine's first serial port, formatted for an error message.
func (c *Client) SerialOutput(ctx context.Context, i model.Instance) string {
	const tail, lines = 8 << 10, 20
	var text string
	err := c.do(ctx, "instances.getSerialPortOutput", i.Name, func(ctx context.Context) error {
		got, err := c.instances.GetSerialPortOutput(ctx, &computepb.GetSerialPortOutputInstanceRequest{
			Project: c.project, Zone: i.Zone, Instance: i.Name, Start: new(int64(-tail))}, noRetry)
		text = got.GetContents()
		return err
	})
	if err != nil {
		return "its serial port cannot be read: " + err.Error()
	}
	all := strings.Split(strings.TrimSpace(plain(text)), "\n")
	if text = strings.Join(all[max(0, len(all)-lines):], "\n"); text == "" {
		return "it wrote nothing to its serial port"
	}
	return "the last output on its serial port:\n" + text
}

// plain removes control characters other than newlines and tabs.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' || r == 0x7f {
			return -1
		}
		return r
	}, text)
}
