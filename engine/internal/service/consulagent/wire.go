// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// serviceFields are what a service has in the agent's responses, files and requests alike.
type serviceFields struct {
	ID                string
	Tags              []string                      `json:",omitempty"`
	Address           string                        `json:",omitempty"`
	TaggedAddresses   map[string]api.ServiceAddress `json:",omitempty"`
	Meta              map[string]string             `json:",omitempty"`
	Port              int                           `json:",omitempty"`
	Ports             []api.ServicePort             `json:",omitempty"`
	SocketPath        string                        `json:",omitempty"`
	Weights           api.Weights
	EnableTagOverride bool                 `json:",omitempty"`
	Locality          *api.ServiceLocality `json:",omitempty"`
}

// A listedService is a service in a response or a file.
type listedService struct {
	serviceFields
	Kind, Service string
	Connect       struct{ Native bool }
}

func (s *listedService) isProxy() bool {
	return s.Kind == "connect-proxy" || strings.HasSuffix(s.Kind, "-gateway")
}

func (s *listedService) definition() api.NodeService {
	def := api.NodeService{
		ID: s.ID, Service: s.Service, Tags: append([]string{}, s.Tags...), Address: s.Address, Meta: map[string]string{}, Port: s.Port,
		Ports: s.Ports, SocketPath: s.SocketPath, Weights: cmp.Or(s.Weights, defaultWeights), EnableTagOverride: s.EnableTagOverride,
		Locality: s.Locality,
	}
	maps.Copy(def.Meta, s.Meta)
	if len(s.TaggedAddresses) > 0 {
		def.TaggedAddresses = s.TaggedAddresses
	}
	return def
}

var defaultWeights = api.Weights{Passing: 1, Warning: 1}

// A listedCheck is a check in a response or a file.
type listedCheck struct {
	Node, CheckID, Name, Notes, ServiceID, Type string
	Status, Output                              string
}

func (c *listedCheck) isMaintenance() bool {
	service, reserved := localstate.MaintenanceOf(c.CheckID)
	return reserved && service == c.ServiceID && c.Type == localstate.Maintenance
}

// A serviceBody registers a service.
type serviceBody struct {
	serviceFields
	Name   string
	Checks []checkBody `json:",omitempty"`
}

// bodyOfService omits Ports, which Consul 1.21 refuses. Port is the default one.
func bodyOfService(s *api.NodeService) serviceBody {
	return serviceBody{Name: s.Service, serviceFields: serviceFields{
		ID: s.ID, Tags: s.Tags, Address: s.Address, TaggedAddresses: s.TaggedAddresses, Meta: s.Meta, Port: s.Port,
		SocketPath: s.SocketPath, Weights: cmp.Or(s.Weights, defaultWeights), EnableTagOverride: s.EnableTagOverride, Locality: s.Locality,
	}}
}

// A checkBody is the definition of a check in a file or a request. It has an ID on its own, and a CheckID within a service.
type checkBody struct {
	ID, CheckID, Name, Notes, ServiceID, Status string `json:",omitempty"`

	TTL, Interval, Timeout, DeregisterCriticalServiceAfter time.Duration `json:",omitempty"`

	HTTP, Method, Body, TCP, UDP, GRPC, H2PING, TLSServerName string              `json:",omitempty"`
	AliasNode, AliasService, DockerContainerID, OSService     string              `json:",omitempty"`
	Header                                                    map[string][]string `json:",omitempty"`
	ScriptArgs                                                []string            `json:",omitempty"`
	DisableRedirects, TLSSkipVerify, TCPUseTLS, GRPCUseTLS    bool                `json:",omitempty"`
	H2PingUseTLS                                              bool                // true if it is omitted

	OutputMaxSize, SuccessBeforePassing, FailuresBeforeWarning, FailuresBeforeCritical int `json:",omitempty"`
}

// staticTTL makes a TTL check behave like a static one, which Consul lacks.
const staticTTL = 100 * 365 * 24 * time.Hour

// bodyOfCheck returns a definition in the form in which the agent stores it, so that equal checks have equal bodies.
func bodyOfCheck(c *servicedef.Check) checkBody {
	b := checkBody{
		ID: c.CheckID, Name: c.Name, Notes: c.Notes, ServiceID: c.ServiceID,
		TTL: time.Duration(c.TTL), Interval: time.Duration(c.Interval), Timeout: time.Duration(c.Timeout),
		DeregisterCriticalServiceAfter: time.Duration(c.DeregisterCriticalServiceAfter),

		HTTP: c.HTTP, Method: c.Method, Body: c.Body, Header: c.Header, DisableRedirects: c.DisableRedirects,
		TCP: c.TCP, TCPUseTLS: c.TCPUseTLS, UDP: c.UDP, GRPC: c.GRPC, GRPCUseTLS: c.GRPCUseTLS,
		H2PING: c.H2PING, H2PingUseTLS: c.H2PING != "" && (c.H2PingUseTLS == nil || *c.H2PingUseTLS),
		TLSServerName: c.TLSServerName, TLSSkipVerify: c.TLSSkipVerify,
		AliasNode: c.AliasNode, AliasService: c.AliasService, ScriptArgs: c.Args,

		OutputMaxSize: c.OutputMaxSize, SuccessBeforePassing: c.SuccessBeforePassing, FailuresBeforeCritical: c.FailuresBeforeCritical,
		FailuresBeforeWarning: min(cmp.Or(c.FailuresBeforeWarning, c.FailuresBeforeCritical), c.FailuresBeforeCritical),
	}
	if c.Kind() == servicedef.Static {
		b.TTL = staticTTL
	}
	return b
}
