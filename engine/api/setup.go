// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
)

// SetupHeader marks the 503 response of a new cluster that accepts no clients until its setup is complete.
const SetupHeader = "Holdfast-Setup-Pending"

// ErrSetupPending is the class of such a response, for errors.Is. The request had no effect.
var ErrSetupPending = errors.New("the cluster's setup is pending")

// setupError is the *Error of a response with SetupHeader.
type setupError struct{ error }

func (e setupError) Unwrap() []error { return []error{e.error, ErrSetupPending} }

const setupPath = "/v1/operator/setup"

// Setup is the state of a cluster's initial restore and ACL setup.
type Setup struct {
	// Pending means that the cluster accepts no clients and takes no backups yet.
	Pending bool `json:"pending"`
	// Restored is nil unless the cluster was created from a snapshot.
	Restored *Restored `json:"restored,omitempty"`
	// ACLBootstrapOpen means that ACLs are enabled and any client can create a management token.
	ACLBootstrapOpen bool `json:"acl_bootstrap_open"`
	// ACLBootstrapRestricted means that no management token exists yet, and creating one requires a server's owner token.
	ACLBootstrapRestricted bool `json:"acl_bootstrap_restricted,omitempty"`
}

// Restored distinguishes the data of a cluster's initial restore from later writes.
type Restored struct {
	// Indexes are the indexes of the partitions after the restore.
	Indexes map[string]uint64 `json:"indexes"`
	// ACLIndex is above the index of every restored token, policy and role.
	ACLIndex uint64 `json:"acl_index"`
}

// HasKey reports whether the version of a key with this ModifyIndex was restored. r may be nil.
func (r *Restored) HasKey(partition string, modifyIndex uint64) bool {
	return r != nil && modifyIndex <= r.Indexes[partition]
}

// HasACL is HasKey for a token, policy or role.
func (r *Restored) HasACL(modifyIndex uint64) bool { return r != nil && modifyIndex < r.ACLIndex }

// BackupRestore is the request to restore a backup into a cluster whose setup is pending.
type BackupRestore struct {
	// From is a backup destination. A last path element that ends in ".snap" or ".snap.age" selects one archive, and one
	// that ends in "*" the archives whose names start with it.
	From     string `json:"from"`
	KeepACLs bool   `json:"keep_acls,omitempty"`
	// FileKeys are the age file keys of encrypted archives, by name. If it is nil, an encrypted archive is an error.
	// Otherwise a missing key is requested with BackupRestored.Encrypted.
	FileKeys map[string][]byte `json:"file_keys,omitzero"`
}

// BackupRestored is the result of a BackupRestore.
type BackupRestored struct {
	Archive BackupFile `json:"archive"`
	// Skipped are the newer archives that are damaged.
	Skipped []SkippedBackup `json:"skipped,omitempty"`
	// Encrypted, if set, means that nothing was restored yet: repeat the request with the file key of this archive.
	Encrypted *EncryptedBackup `json:"encrypted,omitempty"`
}

// EncryptedBackup is an archive whose file key a server needs. The client decrypts the key from the header, so that no
// server receives an identity.
type EncryptedBackup struct {
	Name   string `json:"name"`
	Header []byte `json:"header"`
}

// SkippedBackup is an archive that failed verification.
type SkippedBackup struct {
	Name  string `json:"name"`
	Error string `json:"error"`
}

// Setup returns the state of the setup, confirmed by a majority of each partition while it is pending. Consul, which lacks
// this endpoint, reports the zero value.
func (c *Client) Setup(ctx context.Context) (Setup, error) {
	var s Setup
	err := c.getJSON(ctx, setupPath, nil, &s)
	if e, ok := errors.AsType[*Error](err); ok && e.Status == http.StatusNotFound {
		return Setup{}, nil
	}
	return s, err
}

// RestoreBackup makes a server download the newest intact backup and restore it into the partitions that hold no keys. It
// requires the node's owner token and a pending setup, and may be repeated.
func (c *Client) RestoreBackup(ctx context.Context, r BackupRestore) (done BackupRestored, err error) {
	body, err := json.Marshal(r)
	if err != nil {
		return done, fmt.Errorf("api: restore: %w", err)
	}
	result, _, _, err := c.call(ctx, request{method: http.MethodPut, path: setupPath + "/restore", body: body})
	if err == nil {
		err = json.Unmarshal(result, &done)
	}
	return done, err
}

// CompleteSetup changes the settings and opens the cluster to clients, atomically. It requires the node's owner token
// and a pending setup.
func (c *Client) CompleteSetup(ctx context.Context, settings map[string]*string) error {
	body, err := json.Marshal(SettingsChange{Settings: settings})
	if err != nil {
		return fmt.Errorf("api: settings: %w", err)
	}
	_, err = c.send(ctx, http.MethodPut, setupPath, body, nil)
	return err
}
