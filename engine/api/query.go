// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

const queryPath = "/v1/query"

var errEmptyQuery = errors.New("api: the query's ID is empty")

// CreateQuery creates a prepared query and returns its ID.
func (c *Client) CreateQuery(ctx context.Context, q PreparedQuery, partition string) (id string, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return "", fmt.Errorf("api: query: %w", err)
	}
	answer, _, _, err := c.call(ctx, request{method: http.MethodPost, path: queryPath, query: partitionQuery(partition), body: body})
	if err != nil {
		return "", err
	}
	var made struct{ ID string }
	if err := json.Unmarshal(answer, &made); err != nil || made.ID == "" {
		return "", fmt.Errorf("the response for a new query has no ID: %q", answer)
	}
	return made.ID, nil
}

// Queries reads all queries, in order of ID.
func (c *Client) Queries(ctx context.Context, o Read) ([]PreparedQuery, Meta, error) {
	return readCatalog[[]PreparedQuery](ctx, c, queryPath, o.query())
}

// Query reads a prepared query by its ID. It returns ErrNoQuery if the query does not exist.
func (c *Client) Query(ctx context.Context, id string, o Read) (PreparedQuery, Meta, error) {
	if id == "" {
		return PreparedQuery{}, Meta{}, errEmptyQuery
	}
	all, m, err := readCatalog[[]PreparedQuery](ctx, c, queryPath+"/"+id, o.query())
	if err == nil && len(all) != 1 {
		err = fmt.Errorf("the response for query %s contains %d queries", id, len(all))
	}
	if err != nil {
		return PreparedQuery{}, m, noQuery(err, id)
	}
	return all[0], m, nil
}

// UpdateQuery replaces the prepared query identified by q.ID.
func (c *Client) UpdateQuery(ctx context.Context, q PreparedQuery, partition string) error {
	if q.ID == "" {
		return errEmptyQuery
	}
	return c.putJSON(ctx, queryPath+"/"+q.ID, partition, q)
}

// DeleteQuery deletes a prepared query by its ID. A missing query is an error.
func (c *Client) DeleteQuery(ctx context.Context, id, partition string) error {
	if id == "" {
		return errEmptyQuery
	}
	_, _, _, err := c.call(ctx, request{method: http.MethodDelete, path: queryPath + "/" + id, query: partitionQuery(partition)})
	return err
}

// ExecuteOptions are the options of ExecuteQuery.
type ExecuteOptions struct {
	Limit int  // maximum number of instances; 0 for all
	Read  Read // Index is not supported; Near overrides the query's own
}

// ExecuteQuery executes a prepared query by name or ID. It returns ErrNoQuery if no query matches.
func (c *Client) ExecuteQuery(ctx context.Context, name string, o ExecuteOptions) (QueryResult, error) {
	if name == "" {
		return QueryResult{}, errEmptyQuery
	}
	q := o.Read.query()
	if o.Limit > 0 {
		q.Set("limit", strconv.Itoa(o.Limit))
	}
	result, _, err := readCatalog[QueryResult](ctx, c, queryPath+"/"+name+"/execute", q)
	return result, noQuery(err, name)
}

// ExplainQuery returns the prepared query that matches name, with its template rendered. It returns ErrNoQuery if no
// query matches.
func (c *Client) ExplainQuery(ctx context.Context, name string, o Read) (PreparedQuery, error) {
	if name == "" {
		return PreparedQuery{}, errEmptyQuery
	}
	type answer struct{ Query PreparedQuery }
	a, _, err := readCatalog[answer](ctx, c, queryPath+"/"+name+"/explain", o.query())
	return a.Query, noQuery(err, name)
}

// noQuery converts a "Query not found" response to ErrNoQuery.
func noQuery(err error, name string) error {
	if e, ok := errors.AsType[*Error](err); ok && e.Status == http.StatusNotFound && strings.Contains(e.Body, "Query not found") {
		return fmt.Errorf("%w: %s", ErrNoQuery, name)
	}
	return err
}

// Coordinates returns the network coordinates known to the responding node, sorted by node name.
func (c *Client) Coordinates(ctx context.Context) ([]NodeCoordinate, error) {
	all, _, err := readCatalog[[]NodeCoordinate](ctx, c, "/v1/coordinate/nodes", nil)
	return all, err
}

// FarCoordinates returns the network coordinates of the servers of all datacenters. Their names include the datacenter,
// as in a.dc1.
func (c *Client) FarCoordinates(ctx context.Context) ([]NodeCoordinate, error) {
	datacenters, _, err := readCatalog[[]DatacenterCoordinates](ctx, c, "/v1/coordinate/datacenters", nil)
	var all []NodeCoordinate
	for _, d := range datacenters {
		for _, server := range d.Coordinates {
			server.Node = strings.TrimSuffix(server.Node, "."+d.Datacenter) + "." + d.Datacenter // a server of the previous release adds it itself
			all = append(all, server)
		}
	}
	return all, err
}
