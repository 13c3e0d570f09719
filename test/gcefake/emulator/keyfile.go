// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"regexp"
)

var keysPath = regexp.MustCompile(`^/v1/projects/[^/]+/serviceAccounts/([^/:]+)/keys$`)

// keyTokenPath is where the holder of a key file gets the project's token.
const keyTokenPath = "/token"

// serveKeyFiles serves serviceAccounts.keys.create of the IAM API, and the token endpoint that its files name. It reports
// whether r was such a request.
func (s *Server) serveKeyFiles(w http.ResponseWriter, r *http.Request) bool {
	m := keysPath.FindStringSubmatch(r.URL.Path)
	switch {
	case r.Method != http.MethodPost || m == nil && r.URL.Path != keyTokenPath:
		return false
	case !s.config.KeyFiles:
		respond(w, nil, badRequest("failedPrecondition", "Key creation is not allowed on this service account: constraints/iam.disableServiceAccountKeyCreation."))
	case m == nil:
		respond(w, map[string]any{"access_token": cmp.Or(s.config.Token, "of-a-key-file"), "token_type": "Bearer", "expires_in": 3600}, nil)
	default:
		file, err := keyFile(m[1], "http://"+r.Host+keyTokenPath)
		respond(w, map[string][]byte{"privateKeyData": file}, err)
	}
	return true
}

func keyFile(account, tokenURL string) ([]byte, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	return json.Marshal(map[string]string{
		"type": "service_account", "client_email": account, "token_uri": tokenURL,
		"private_key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
	})
}
