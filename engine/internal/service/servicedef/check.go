// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package servicedef

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	// MinDeregister is the shortest DeregisterCriticalServiceAfter.
	MinDeregister = time.Minute
	// MaxOutput is the default and the largest OutputMaxSize.
	MaxOutput = 4 << 10
	// MinInterval is the shortest Interval.
	MinInterval = time.Second

	maxCheckBytes = 64 << 10

	statusTooManyRequests = 429
)

// Duration is encoded as a Go duration string.
type Duration time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		*d = 0
		return nil
	}
	parsed, err := time.ParseDuration(string(b))
	*d = Duration(parsed)
	return err
}

// UnmarshalJSON also accepts a number of nanoseconds.
func (d *Duration) UnmarshalJSON(b []byte) error {
	var text string
	if json.Unmarshal(b, &text) == nil {
		return d.UnmarshalText([]byte(text))
	}
	var nanoseconds float64
	if err := json.Unmarshal(b, &nanoseconds); err != nil {
		return err
	}
	if math.Abs(nanoseconds) >= math.MaxInt64 {
		return errors.New("the duration is too long")
	}
	*d = Duration(nanoseconds)
	return nil
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// String returns the empty string for 0.
func (d Duration) String() string {
	if d == 0 {
		return ""
	}
	return time.Duration(d).String()
}

// A Kind is the type of a check, as the catalog reports it.
type Kind string

// The kinds of checks. A static check keeps its initial status.
const (
	Static Kind = ""
	TTL    Kind = "ttl"
	HTTP   Kind = "http"
	TCP    Kind = "tcp"
	UDP    Kind = "udp"
	GRPC   Kind = "grpc"
	H2Ping Kind = "h2ping"
	Script Kind = "script"
	Alias  Kind = "alias"

	// Only Consul runs these.
	docker    Kind = "docker"
	osService Kind = "os_service"
)

// Probes reports whether the node runs checks of this kind at an interval.
func (k Kind) Probes() bool { return k != Static && k != TTL && k != Alias }

// Check defines a health check. Its JSON encoding is part of a node's files. A field with the tag "for" has an effect only on
// checks of that kind, and parsing removes it from the others.
type Check struct {
	CheckID   string
	Name      string
	Notes     string `json:",omitempty"`
	ServiceID string `json:",omitempty"`
	Status    string `json:",omitempty"` // the initial one; critical by default
	Token     string `json:"-"`          // as in Service

	TTL Duration `json:",omitempty" for:"ttl"`

	Interval         Duration            `json:",omitempty"`
	Timeout          Duration            `json:",omitempty"`
	HTTP             string              `json:",omitempty" for:"http"`
	Method           string              `json:",omitempty" for:"http"`
	Header           map[string][]string `json:",omitempty" for:"http"`
	Body             string              `json:",omitempty" for:"http"`
	DisableRedirects bool                `json:",omitempty" for:"http"`
	TLSServerName    string              `json:",omitempty"`
	TLSSkipVerify    bool                `json:",omitempty"`
	TCP              string              `json:",omitempty" for:"tcp"`
	TCPUseTLS        bool                `json:",omitempty" for:"tcp"`
	UDP              string              `json:",omitempty" for:"udp"`
	GRPC             string              `json:",omitempty" for:"grpc"` // host:port, or host:port/service
	GRPCUseTLS       bool                `json:",omitempty" for:"grpc"`
	H2PING           string              `json:",omitempty" for:"h2ping"`
	H2PingUseTLS     *bool               `json:",omitempty" for:"h2ping"` // true by default
	Args             []string            `json:",omitempty" for:"script"`

	// PassingStatusCodes replace 2xx as the HTTP status codes that pass, and WarningStatusCodes replace 429.
	PassingStatusCodes []int `json:",omitempty" for:"http"`
	WarningStatusCodes []int `json:",omitempty" for:"http"`

	AliasNode    string `json:",omitempty" for:"alias"`
	AliasService string `json:",omitempty" for:"alias"` // an ID

	OutputMaxSize                  int      `json:",omitempty"`
	SuccessBeforePassing           int      `json:",omitempty"`
	FailuresBeforeWarning          int      `json:",omitempty"`
	FailuresBeforeCritical         int      `json:",omitempty"`
	DeregisterCriticalServiceAfter Duration `json:",omitempty"`
}

// Kind returns the kind of the check. Of several, it is the one that Consul runs.
func (c *Check) Kind() Kind {
	switch {
	case c.TTL > 0:
		return TTL
	case c.HTTP != "":
		return HTTP
	case c.TCP != "":
		return TCP
	case c.UDP != "":
		return UDP
	case c.GRPC != "":
		return GRPC
	case len(c.Args) > 0:
		return Script
	case c.H2PING != "":
		return H2Ping
	case c.AliasNode != "" || c.AliasService != "":
		return Alias
	}
	return Static
}

// Validate checks the definition, and raises durations to their minimum.
func (c *Check) Validate() error {
	switch {
	case c.Name == "":
		return errors.New("Missing check name") //nolint:staticcheck // Consul's text
	case c.Status != "" && !ValidStatus(c.Status):
		return errors.New("Bad check status") //nolint:staticcheck // Consul's text
	}
	if why := c.fault(); why != "" {
		return invalidCheck(why)
	}
	if b, err := json.Marshal(c); err != nil || len(b) > maxCheckBytes {
		return invalidCheck(fmt.Sprintf("its definition is larger than %d bytes", maxCheckBytes))
	}
	if c.Interval != 0 {
		c.Interval = max(c.Interval, Duration(MinInterval))
	}
	if c.DeregisterCriticalServiceAfter != 0 {
		c.DeregisterCriticalServiceAfter = max(c.DeregisterCriticalServiceAfter, Duration(MinDeregister))
	}
	return nil
}

func invalidCheck(why string) error {
	return fmt.Errorf("Invalid check: %s", why) //nolint:staticcheck // Consul's text
}

const needsKind = "set TTL, AliasService or AliasNode, or Interval with one of HTTP, TCP, UDP, GRPC, H2PING and Args"

// fault returns what is wrong with the check, or the empty string. Consul refuses the same, apart from the fields that it lacks.
func (c *Check) fault() string {
	switch kind := c.Kind(); {
	case kind == Static && (c.Status == "" || c.Interval != 0):
		return needsKind
	case kind.Probes() && c.Interval <= 0:
		return fmt.Sprintf("Interval must be > 0 for %s checks", kind)
	case kind == TTL && c.Interval > 0:
		return "Interval and TTL cannot both be specified"
	case c.OutputMaxSize < 0:
		return "OutputMaxSize cannot be negative"
	case c.FailuresBeforeWarning > max(c.FailuresBeforeCritical, 1):
		return "FailuresBeforeWarning can't be higher than FailuresBeforeCritical"
	case !validStatusCodes(slices.Concat(c.PassingStatusCodes, c.WarningStatusCodes)):
		return "PassingStatusCodes and WarningStatusCodes must be between 200 and 599, and list no code twice"
	}
	return ""
}

func validStatusCodes(codes []int) bool {
	slices.Sort(codes)
	return len(codes) == 0 || codes[0] >= 200 && codes[len(codes)-1] <= 599 && len(slices.Compact(codes)) == len(codes)
}

// Lists reports whether an HTTP status code is one of PassingStatusCodes or WarningStatusCodes.
func (c *Check) Lists(code int) bool {
	return slices.Contains(c.PassingStatusCodes, code) || slices.Contains(c.WarningStatusCodes, code)
}

// StatusOf returns the status of an HTTP check that has received a status code. A listed code overrides the defaults.
func (c *Check) StatusOf(code int) string {
	switch {
	case slices.Contains(c.PassingStatusCodes, code):
		return api.HealthPassing
	case slices.Contains(c.WarningStatusCodes, code), len(c.WarningStatusCodes) == 0 && code == statusTooManyRequests:
		return api.HealthWarning
	case len(c.PassingStatusCodes) == 0 && code/100 == 2:
		return api.HealthPassing
	}
	return api.HealthCritical
}

// ValidStatus reports whether a check can have a status.
func ValidStatus(status string) bool {
	return status == api.HealthPassing || status == api.HealthWarning || status == api.HealthCritical
}

// Health returns the check's catalog entry, without its node and status.
func (c *Check) Health() api.HealthCheck {
	return api.HealthCheck{
		CheckID: c.CheckID, Name: c.Name, Notes: c.Notes, ServiceID: c.ServiceID, ServiceTags: []string{}, Type: string(c.Kind()),
		Interval: c.Interval.String(), Timeout: c.Timeout.String(), Definition: json.RawMessage("{}"),
	}
}
