// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
)

// providerVersion and providerPackage are the responses of the provider registry protocol:
// https://github.com/opentofu/opentofu/blob/072d1dce56dd13406701cc3f2c18a7f71d56ee4f/website/docs/internals/provider-registry-protocol.mdx
type (
	providerVersion struct {
		Version   string     `json:"version"`
		Protocols []string   `json:"protocols"`
		Platforms []platform `json:"platforms"`
	}
	providerPackage struct {
		platform
		Protocols    []string    `json:"protocols"`
		Filename     string      `json:"filename"`
		DownloadURL  string      `json:"download_url"`
		SumsURL      string      `json:"shasums_url"`
		SignatureURL string      `json:"shasums_signature_url"`
		Sum          string      `json:"shasum"`
		SigningKeys  signingKeys `json:"signing_keys"`
	}
	signingKeys struct {
		Keys []publicKey `json:"gpg_public_keys"`
	}
)

// serveProvider imports a release and serves it on loopback, with the key of its namespace. It verifies nothing, so that the
// program must. The returned installation has this server in place of the program's default registry.
func serveProvider(t *testing.T, r assets, key publicKey, program string) installation {
	t.Helper()
	const base, files = "/v1/providers/", "/releases/"
	mux := http.NewServeMux()
	respond := func(path string, body any) {
		mux.HandleFunc("GET "+base+"holdfastdb/holdfast/"+path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if err := json.NewEncoder(w).Encode(body); err != nil {
				t.Error(err)
			}
		})
	}
	listed := providerVersion{Version: r.version, Protocols: r.manifest(t).Metadata.Protocols}
	sums := r.provider("SHA256SUMS")
	for name, platform := range r.archives() {
		listed.Platforms = append(listed.Platforms, platform)
		respond(r.version+"/download/"+platform.OS+"/"+platform.Arch, providerPackage{
			platform:     platform,
			Protocols:    listed.Protocols,
			Filename:     name,
			DownloadURL:  files + name,
			SumsURL:      files + sums,
			SignatureURL: files + sums + ".sig",
			Sum:          checksums(t, r.path(sums))[name],
			SigningKeys:  signingKeys{Keys: []publicKey{key}},
		})
	}
	respond("versions", map[string][]providerVersion{"versions": {listed}})
	mux.Handle("GET "+files, http.StripPrefix(files, http.FileServer(http.Dir(r.dir))))

	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	ca := filepath.Join(t.TempDir(), "ca.crt")
	write(t, ca, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	return installation{
		terraform: program,
		config:    fmt.Sprintf("host %q {\n  services = { \"providers.v1\" = %q }\n}\n", registryHosts[filepath.Base(program)], server.URL+base),
		version:   r.version,
		env:       []string{"SSL_CERT_FILE=" + ca},
	}
}
