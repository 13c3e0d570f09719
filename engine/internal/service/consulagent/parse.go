// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"cmp"
	"encoding/json"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// The parsers return nil for a file that is damaged. They do not return the decoder's error, which may quote a secret.

// A storedService is the content of a file in servicesDir.
type storedService struct {
	listed listedService
	def    api.NodeService
	token  string
	fault  error // why the node cannot take it
}

func parseService(b []byte, node string) (id string, s *storedService) {
	var file struct {
		Token   string
		Service listedService
	}
	if json.Unmarshal(b, &file) != nil || file.Service.ID == "" {
		return "", nil
	}
	def := servicedef.Service{NodeService: file.Service.definition()}
	fault := cmp.Or(def.Validate(node), tokenFault(file.Token))
	return def.ID, &storedService{listed: file.Service, def: def.NodeService, token: file.Token, fault: fault}
}

func tokenFault(secret string) error {
	if !acl.WellFormed(secret) {
		return acl.ErrMalformed
	}
	return nil
}

// A storedCheck is the content of a file in checksDir.
type storedCheck struct {
	listed listedCheck
	def    servicedef.Check
	token  string
	fault  error // why the node cannot run it
}

func parseCheck(b []byte, node string) (id string, c *storedCheck) {
	var file struct {
		Token   string
		Check   listedCheck
		ChkType json.RawMessage
	}
	if json.Unmarshal(b, &file) != nil || file.Check.CheckID == "" {
		return "", nil
	}
	c = &storedCheck{listed: file.Check, token: file.Token}
	if file.Check.isMaintenance() {
		return file.Check.CheckID, c
	}
	var body checkBody
	if json.Unmarshal(file.ChkType, &body) != nil {
		return "", nil
	}
	c.def, c.fault = body.definition(&file.Check, node)
	c.fault = cmp.Or(c.fault, tokenFault(file.Token))
	return file.Check.CheckID, c
}

// definition passes a stored check through the parser of registrations, which decides its kind as Consul does.
func (b checkBody) definition(of *listedCheck, node string) (servicedef.Check, error) {
	b.ID, b.CheckID, b.Status = of.CheckID, "", ""
	b.Name, b.Notes, b.ServiceID = of.Name, of.Notes, of.ServiceID
	text, err := json.Marshal(b)
	if err != nil {
		return servicedef.Check{}, errors.New("its definition cannot be encoded")
	}
	parsed, err := servicedef.ParseCheck(text)
	if err != nil {
		return servicedef.Check{}, err
	}
	def := parsed.Check
	if def.Kind() == servicedef.H2Ping {
		def.H2PingUseTLS = &b.H2PingUseTLS
	}
	err = def.ValidateOn(node)
	return def, err
}

// A storedResult is the content of a file in statesDir.
type storedResult struct {
	CheckID, Status, Output string
	Expires                 int64 // in seconds since 1970
}

// parseResult also returns nil for a result that has expired.
func parseResult(b []byte, now time.Time) (id string, r *storedResult) {
	r = &storedResult{}
	if json.Unmarshal(b, r) != nil || !servicedef.ValidStatus(r.Status) || r.Expires <= now.Unix() {
		return "", nil
	}
	return r.CheckID, r
}

func parseTokens(b []byte) map[acl.TokenKind]string {
	var byName map[string]string
	if json.Unmarshal(b, &byName) != nil {
		return nil
	}
	tokens := map[acl.TokenKind]string{}
	for name, secret := range byName {
		kind, known := acl.ParseTokenKind(name)
		superseded := name != string(kind) && byName[string(kind)] != "" // an earlier name of the kind
		switch {
		case !known || superseded || secret == "":
		case !acl.WellFormed(secret):
			return nil
		default:
			tokens[kind] = secret
		}
	}
	return tokens
}
