// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
)

// Keyring reports, for each gossip key in base64, how many nodes have it and how many encrypt with it.
type Keyring struct {
	Keys, PrimaryKeys map[string]int
	NumNodes          int
}

const keyringPath = "/v1/operator/keyring"

// Keyring lists the gossip keys of all live nodes.
func (c *Client) Keyring(ctx context.Context) (Keyring, error) {
	var pools []Keyring
	if err := c.getJSON(ctx, keyringPath, url.Values{"local-only": {"true"}}, &pools); err != nil {
		return Keyring{}, err
	}
	if len(pools) == 0 {
		return Keyring{}, errors.New("api: the response has no keyring")
	}
	return pools[0], nil
}

// InstallKey adds a gossip key to all live nodes.
func (c *Client) InstallKey(ctx context.Context, key string) error {
	return c.changeKeyring(ctx, http.MethodPost, key)
}

// UseKey makes all live nodes encrypt with an installed key.
func (c *Client) UseKey(ctx context.Context, key string) error {
	return c.changeKeyring(ctx, http.MethodPut, key)
}

// RemoveKey removes a key, other than the primary one, from all live nodes.
func (c *Client) RemoveKey(ctx context.Context, key string) error {
	return c.changeKeyring(ctx, http.MethodDelete, key)
}

func (c *Client) changeKeyring(ctx context.Context, method, key string) error {
	body, err := json.Marshal(struct{ Key string }{key})
	if err == nil {
		_, _, _, err = c.call(ctx, request{method: method, path: keyringPath, body: body, idempotent: true})
	}
	return err
}
