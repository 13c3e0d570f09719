// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package watcher

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/go-viper/mapstructure/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A Watch is an element of the configuration key watches: a query and its handler.
type Watch struct {
	Query `mapstructure:",squash"`

	Datacenter string `mapstructure:"datacenter"`
	Token      string `mapstructure:"token"`

	HandlerType string `mapstructure:"handler_type"`
	// Args is a program and its arguments, and Shell a command line.
	Args  []string    `mapstructure:"args"`
	Shell string      `mapstructure:"handler"`
	HTTP  HTTPHandler `mapstructure:"http_handler_config"`
}

// An HTTPHandler receives the changes of a watch as requests.
type HTTPHandler struct {
	URL           string              `mapstructure:"path"`
	Method        string              `mapstructure:"method"`
	Header        map[string][]string `mapstructure:"header"`
	Timeout       time.Duration       `mapstructure:"timeout"`
	TLSSkipVerify bool                `mapstructure:"tls_skip_verify"`
}

// Parse decodes and validates a block of HCL or JSON.
func Parse(block map[string]any) (w Watch, err error) {
	var md mapstructure.Metadata
	dec, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{Result: &w, Metadata: &md, WeaklyTypedInput: true, DecodeHook: convert})
	if err != nil {
		return w, err
	}
	if err := dec.Decode(block); err != nil {
		if e, ok := errors.AsType[*mapstructure.DecodeError](err); ok { // its text may contain a secret
			return w, fmt.Errorf("%s has an invalid value", e.Name())
		}
		return w, err
	}
	if len(md.Unused) > 0 {
		return w, fmt.Errorf("unknown key %s", slices.Min(md.Unused))
	}
	w.Key, w.Prefix = strings.TrimPrefix(w.Key, "/"), strings.TrimPrefix(w.Prefix, "/")
	if err := w.checkQuery(md.Keys); err != nil {
		return w, err
	}
	return w, w.checkHandler()
}

// convert parses durations, and unwraps the list that HCL makes of a block.
func convert(_, to reflect.Type, value any) (any, error) {
	if to == reflect.TypeFor[time.Duration]() {
		return time.ParseDuration(fmt.Sprint(value))
	}
	if blocks, ok := value.([]map[string]any); ok && len(blocks) == 1 {
		return blocks[0], nil
	}
	return value, nil
}

func (q *Query) checkQuery(given []string) error {
	own, known := Types[q.Type]
	switch {
	case !known:
		return fmt.Errorf("type %q is not one of %s", q.Type, strings.Join(slices.Sorted(maps.Keys(Types)), ", "))
	case q.Type == "key" && q.Key == "", q.Type == "service" && q.Service == "", q.Type == "keyprefix" && !slices.Contains(given, "prefix"):
		return fmt.Errorf("a watch of type %s requires %s", q.Type, own[0])
	case q.Service != "" && q.State != "":
		return errors.New("service and state exclude each other")
	case !slices.Contains([]string{"", api.HealthAny, api.HealthPassing, api.HealthWarning, api.HealthCritical}, q.State):
		return fmt.Errorf("state %q is not passing, warning, critical or any", q.State)
	}
	parameters := slices.Concat(slices.Collect(maps.Values(Types))...)
	for _, key := range given {
		if slices.Contains(parameters, key) && !slices.Contains(own, key) {
			return fmt.Errorf("%s does not apply to a watch of type %s", key, q.Type)
		}
	}
	return nil
}

func (w *Watch) checkHandler() error {
	switch w.HandlerType {
	case "", "script":
		if (len(w.Args) > 0) == (w.Shell != "") || w.HTTP.URL != "" {
			return errors.New(`exactly one of args and handler is required, or handler_type = "http" with http_handler_config`)
		}
	case "http":
		u, err := url.Parse(w.HTTP.URL)
		switch {
		case len(w.Args) > 0 || w.Shell != "":
			return errors.New(`args and handler do not apply to handler_type = "http"`)
		case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
			return errors.New("http_handler_config.path is not an HTTP or HTTPS URL")
		case w.HTTP.Timeout < 0:
			return errors.New("http_handler_config.timeout is negative")
		}
	default:
		return fmt.Errorf("handler_type %q is not script or http", w.HandlerType)
	}
	return nil
}
