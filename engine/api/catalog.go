// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Datacenters returns the names of all known datacenters.
func (c *Client) Datacenters(ctx context.Context) ([]string, error) {
	var all []string
	err := c.getJSON(ctx, "/v1/catalog/datacenters", nil, &all)
	return all, err
}

// Nodes reads all nodes of the catalog, in order of name.
func (c *Client) Nodes(ctx context.Context, o Read) ([]Node, Meta, error) {
	return readCatalog[[]Node](ctx, c, "/v1/catalog/nodes", o.query())
}

// NodeServices reads the services of a node, sorted by ID. The result is empty for an unknown node.
func (c *Client) NodeServices(ctx context.Context, node string, o Read) ([]NodeService, Meta, error) {
	_, services, m, err := c.NodeWithServices(ctx, node, o)
	return services, m, err
}

// NodeWithServices is like NodeServices but also returns the node, or the zero Node if it does not exist.
func (c *Client) NodeWithServices(ctx context.Context, node string, o Read) (Node, []NodeService, Meta, error) {
	if node == "" {
		return Node{}, nil, Meta{}, errors.New("api: the node's name is empty")
	}
	type answer struct {
		Node     Node
		Services []NodeService
	}
	a, m, err := readCatalog[answer](ctx, c, "/v1/catalog/node-services/"+node, o.query())
	return a.Node, a.Services, m, err
}

// NodeChecks reads the checks of a node and its services, sorted by ID. The result is empty for an unknown node.
func (c *Client) NodeChecks(ctx context.Context, node string, o Read) ([]HealthCheck, Meta, error) {
	if node == "" {
		return nil, Meta{}, errors.New("api: the node's name is empty")
	}
	return readCatalog[[]HealthCheck](ctx, c, "/v1/health/node/"+node, o.query())
}

// ServiceNames reads the names of all services, each with the union of its instances' tags.
func (c *Client) ServiceNames(ctx context.Context, o Read) (map[string][]string, Meta, error) {
	return readCatalog[map[string][]string](ctx, c, "/v1/catalog/services", o.query())
}

// Service reads the instances of a service, each with its node and the checks of both. If passing is true, instances
// with a check that is not passing are omitted. A blocking query waits only for changes to this service.
func (c *Client) Service(ctx context.Context, name string, passing bool, o Read) ([]ServiceEntry, Meta, error) {
	if name == "" {
		return nil, Meta{}, errors.New("api: the service's name is empty")
	}
	q := o.query()
	if passing {
		q.Set("passing", "true")
	}
	return readCatalog[[]ServiceEntry](ctx, c, "/v1/health/service/"+name, q)
}

// ServiceChecks reads the checks of all instances of a service, excluding node checks.
func (c *Client) ServiceChecks(ctx context.Context, name string, o Read) ([]HealthCheck, Meta, error) {
	if name == "" {
		return nil, Meta{}, errors.New("api: the service's name is empty")
	}
	return readCatalog[[]HealthCheck](ctx, c, "/v1/health/checks/"+name, o.query())
}

// ChecksIn reads all checks in the given state. HealthAny matches every check.
func (c *Client) ChecksIn(ctx context.Context, state string, o Read) ([]HealthCheck, Meta, error) {
	return readCatalog[[]HealthCheck](ctx, c, "/v1/health/state/"+state, o.query())
}

// Choice filters catalog results. An entry must match every field that is set.
type Choice struct {
	Tags     []string          // service tags
	NodeMeta map[string]string // node metadata
	Filter   string            // an expression in the syntax of the ?filter parameter
}

func (o *Choice) add(q url.Values) {
	for _, tag := range o.Tags {
		q.Add("tag", tag)
	}
	for key, value := range o.NodeMeta {
		q.Add("node-meta", key+":"+value)
	}
	if o.Filter != "" {
		q.Set("filter", o.Filter)
	}
}

func readCatalog[T any](ctx context.Context, c *Client, path string, q url.Values) (out T, m Meta, err error) {
	body, h, _, err := c.call(ctx, request{method: http.MethodGet, path: path, query: q})
	if err != nil {
		return out, meta(h), err
	}
	if err := json.Unmarshal(body, &out); err != nil {
		return out, meta(h), fmt.Errorf("cannot parse the response of %s: %w", path, err)
	}
	return out, meta(h), nil
}

// Register atomically writes a node, a service and checks to the catalog. An application that runs on a node of the
// cluster should use RegisterService instead.
func (c *Client) Register(ctx context.Context, r CatalogRegistration, partition string) error {
	return c.putJSON(ctx, "/v1/catalog/register", partition, r)
}

// Deregister removes a service, a check or a whole node from the catalog. A missing entry is not an error.
func (c *Client) Deregister(ctx context.Context, d CatalogDeregistration, partition string) error {
	return c.putJSON(ctx, "/v1/catalog/deregister", partition, d)
}

// ServiceRegistration defines a service on the node that receives the request.
type ServiceRegistration struct {
	ID                string `json:",omitempty"` // Name by default
	Name              string
	Tags              []string                  `json:",omitempty"`
	Address           string                    `json:",omitempty"` // the node's by default
	TaggedAddresses   map[string]ServiceAddress `json:",omitempty"`
	Port              int                       `json:",omitempty"`
	Meta              map[string]string         `json:",omitempty"`
	Weights           *Weights                  `json:",omitempty"`
	EnableTagOverride bool                      `json:",omitempty"`
	Checks            []CheckRegistration       `json:",omitempty"`
}

// CheckRegistration defines a health check that the node runs: an HTTP or TCP check at every Interval, or a TTL check,
// for which UpdateCheck must be called within the TTL. Durations use the syntax of time.ParseDuration.
type CheckRegistration struct {
	CheckID                        string `json:",omitempty"`
	Name                           string `json:",omitempty"`
	Notes                          string `json:",omitempty"`
	Status                         string `json:",omitempty"` // initial status; critical by default
	HTTP                           string `json:",omitempty"`
	TCP                            string `json:",omitempty"`
	Interval                       string `json:",omitempty"`
	Timeout                        string `json:",omitempty"`
	TTL                            string `json:",omitempty"`
	DeregisterCriticalServiceAfter string `json:",omitempty"`
}

// RegisterService registers a service with the node that receives the request. Use a client that has only that node's
// address.
func (c *Client) RegisterService(ctx context.Context, s ServiceRegistration) error {
	return c.putJSON(ctx, "/v1/agent/service/register", "", s)
}

// RegisterServiceJSON is like RegisterService but takes a definition in the format of Consul's configuration files,
// with field names such as service_id.
func (c *Client) RegisterServiceJSON(ctx context.Context, definition []byte) error {
	return c.putJSON(ctx, "/v1/agent/service/register", "", json.RawMessage(definition))
}

// DeregisterService removes a service, by ID, from the node that receives the request.
func (c *Client) DeregisterService(ctx context.Context, id string) error {
	if id == "" {
		return errors.New("api: the service's ID is empty")
	}
	return c.putJSON(ctx, "/v1/agent/service/deregister/"+id, "", nil)
}

// UpdateCheck sets the status of a TTL check. The request must go to the node that owns the check.
func (c *Client) UpdateCheck(ctx context.Context, id, status, output string) error {
	if id == "" {
		return errors.New("api: the check's ID is empty")
	}
	return c.putJSON(ctx, "/v1/agent/check/update/"+id, "", map[string]string{"Status": status, "Output": output})
}

// Maintain enables or disables maintenance mode for a service on the node that receives the request, or for the whole
// node if service is empty. A service or node in maintenance mode is critical.
func (c *Client) Maintain(ctx context.Context, service string, on bool, reason string) error {
	path := "/v1/agent/maintenance"
	if service != "" {
		path = "/v1/agent/service/maintenance/" + service
	}
	q := url.Values{"enable": {strconv.FormatBool(on)}}
	if reason != "" {
		q.Set("reason", reason)
	}
	_, _, _, err := c.call(ctx, request{method: http.MethodPut, path: path, query: q, idempotent: true})
	return err
}

// Maintenance returns the maintenance checks of the responding node and its services, sorted by ID.
func (c *Client) Maintenance(ctx context.Context) ([]HealthCheck, error) {
	var checks map[string]HealthCheck
	err := c.getJSON(ctx, "/v1/agent/checks", nil, &checks)
	all := []HealthCheck{}
	for _, id := range slices.Sorted(maps.Keys(checks)) {
		if id == "_node_maintenance" || strings.HasPrefix(id, "_service_maintenance:") {
			all = append(all, checks[id])
		}
	}
	return all, err
}

// putJSON sends an idempotent write, which may be retried.
func (c *Client) putJSON(ctx context.Context, path, partition string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("api: %s: %w", path, err)
	}
	_, _, _, err = c.call(ctx, request{method: http.MethodPut, path: path, query: partitionQuery(partition), body: body, idempotent: true})
	return err
}
