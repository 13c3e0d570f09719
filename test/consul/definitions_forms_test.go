// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A form is a way to define services and checks.
type form interface {
	// submit returns why a server refuses a trial, or nil. expand replaces the placeholders of a text.
	submit(t *testing.T, s *server, tr *trial, expand func(string) string) error
	// stored puts accepted trials into effect, and returns the Services and Checks of each.
	stored(t *testing.T, s *server, batch []*trial) []object
	// clear stops all checks.
	clear(t *testing.T, s *server)
}

// verdict sends a PUT, and returns the response as an error unless it has succeeded.
func (s *server) verdict(t *testing.T, path, body string) error {
	t.Helper()
	r, err := s.try(http.MethodPut, path, rootToken, body)
	if err != nil {
		t.Fatalf("PUT %s %s: %v", path, body, err)
	}
	if r.status != http.StatusOK {
		return fmt.Errorf("%d %s", r.status, r.body)
	}
	return nil
}

func (s *server) read(t *testing.T, path string) any {
	t.Helper()
	tree, _ := decode(s.must(t, http.MethodGet, path, rootToken, ""))
	return tree
}

// localEntries returns the services and checks of a node, by trial. It omits the results of checks, which depend on timing.
func (s *server) localEntries(t *testing.T, batch []*trial) []object {
	t.Helper()
	all := make([]object, len(batch))
	for i := range all {
		all[i] = object{"Services": []any{}, "Checks": []any{}}
	}
	for list, path := range map[string]string{"Services": "/v1/agent/services", "Checks": "/v1/agent/checks"} {
		for _, entry := range s.read(t, path).(object) {
			delete(entry.(object), "Output")
			text := encode(entry)
			i := slices.IndexFunc(batch, func(tr *trial) bool { return strings.Contains(text, tr.id) })
			if i < 0 { // only this server has accepted its trial
				continue
			}
			if batch[i].value("check.TTL") != "1h" {
				delete(entry.(object), "Status")
			}
			all[i][list] = append(all[i][list].([]any), entry)
		}
	}
	return all
}

// requestForm registers under /v1/agent.
type requestForm struct{}

func (requestForm) submit(t *testing.T, s *server, tr *trial, expand func(string) string) error {
	service, check := tr.definitions(false)
	err := s.verdict(t, "/v1/agent/service/register", expand(tr.body(service)))
	if err != nil || check == nil {
		return err
	}
	return s.verdict(t, "/v1/agent/check/register", expand(tr.body(check)))
}

func (requestForm) stored(t *testing.T, s *server, batch []*trial) []object {
	return s.localEntries(t, batch)
}

func (requestForm) clear(t *testing.T, s *server) {
	for _, kind := range []string{"service", "check"} {
		for id := range s.read(t, "/v1/agent/"+kind+"s").(object) {
			// Consul removes a sidecar together with its service.
			if err := s.verdict(t, "/v1/agent/"+kind+"/deregister/"+escape(id), ""); err != nil && !strings.HasSuffix(id, "-sidecar-proxy") {
				t.Fatalf("deregistering %s: %v", id, err)
			}
		}
	}
}

// fileForm writes configuration files, and reloads them. One invalid file fails a reload, so each is first tried alone.
type fileForm struct {
	files map[*server]map[*trial]configFile
}

type configFile struct{ name, text string }

func (f fileForm) submit(t *testing.T, s *server, tr *trial, expand func(string) string) error {
	service, check := tr.definitions(true)
	tree := object{"service": service}
	if check != nil {
		tree["check"] = check
	}
	block := toHCL(tree)
	file := configFile{tr.id + ".hcl", expand(block[1 : len(block)-1])}
	if tr.value("shape.Format") != nil {
		file = configFile{tr.id + ".json", expand(encode(tree))}
	}
	if f.files[s] == nil {
		f.files[s] = map[*trial]configFile{}
	}
	f.files[s][tr] = file
	return f.load(t, s, tr)
}

// load makes the files of some trials the only ones.
func (f fileForm) load(t *testing.T, s *server, batch ...*trial) error {
	t.Helper()
	err := errors.Join(os.RemoveAll(s.configDir), os.Mkdir(s.configDir, 0o700))
	for _, tr := range batch {
		file := f.files[s][tr]
		err = errors.Join(err, os.WriteFile(filepath.Join(s.configDir, file.name), []byte(file.text), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return s.verdict(t, "/v1/agent/reload", "")
}

func (f fileForm) stored(t *testing.T, s *server, batch []*trial) []object {
	if err := f.load(t, s, batch...); err != nil {
		t.Fatalf("files that are valid alone are refused together: %v", err)
	}
	return s.localEntries(t, batch)
}

func (f fileForm) clear(t *testing.T, s *server) { f.stored(t, s, nil) }

// catalogForm registers external nodes.
type catalogForm struct{}

func (catalogForm) submit(t *testing.T, s *server, tr *trial, expand func(string) string) error {
	return s.verdict(t, "/v1/catalog/register", expand(tr.body(tr.registration())))
}

func (catalogForm) stored(t *testing.T, s *server, batch []*trial) (all []object) {
	for _, tr := range batch {
		entries := s.read(t, "/v1/catalog/node-services/"+tr.id).(object)
		entries["Checks"] = s.read(t, "/v1/health/node/"+tr.id)
		all = append(all, entries)
	}
	return all
}

func (catalogForm) clear(*testing.T, *server) {}
