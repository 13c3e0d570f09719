// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drivers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Open reports missing credentials with a remedy, and never quotes secrets. The environment keeps the libraries from
// querying a metadata service: it disables the service, or names a nonexistent file.
func TestCredentialsAreMissing(t *testing.T) {
	none := filepath.Join(t.TempDir(), "none")
	wrong := filepath.Join(t.TempDir(), "wrong")
	if err := os.WriteFile(wrong, []byte("the secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": none, "AWS_SHARED_CREDENTIALS_FILE": none,
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_PROFILE": "", "AWS_WEB_IDENTITY_TOKEN_FILE": "",
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "", "AWS_CONTAINER_CREDENTIALS_FULL_URI": "",
		"GOOGLE_APPLICATION_CREDENTIALS": none,
	} {
		t.Setenv(name, value)
	}
	for _, destination := range []string{"s3://backups", "gs://backups"} {
		for file, want := range map[string]string{
			"":    "this machine has no credentials for " + destination[:5] + ", and backup.credentials_file is not set: ",
			none:  none,
			wrong: "the credentials in " + wrong,
		} {
			_, err := Open(t.Context(), options.Backup{Destination: destination, CredentialsFile: file})
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "the secret") {
				t.Errorf("%s with the file %q: %v, want %q", destination, file, err, want)
			}
		}
	}
}
