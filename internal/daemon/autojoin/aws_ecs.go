// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// An ecsQuery selects the running ECS tasks with a tag. Only tasks with a network interface of their own have an address.
type ecsQuery struct {
	account *awsAccount
	tag     joinentry.Tag
	cluster string // empty for all clusters
	family  string // of task definitions; empty for all
}

// ecsRequest holds the parameters of the operations that are used.
type ecsRequest struct {
	Cluster       string   `json:"cluster,omitempty"`
	Family        string   `json:"family,omitempty"`
	DesiredStatus string   `json:"desiredStatus,omitempty"`
	Tasks         []string `json:"tasks,omitempty"`
	Include       []string `json:"include,omitempty"`
	NextToken     string   `json:"nextToken,omitempty"`
}

// ecsResponse holds the fields that are used from their responses.
type ecsResponse struct {
	ClusterARNs []string
	TaskARNs    []string
	Tasks       []ecsTask
	NextToken   string
}

type ecsTask struct {
	DesiredStatus string
	Tags          []joinentry.Tag
	Attachments   []struct {
		Details []struct{ Name, Value string }
	}
}

// address returns the task's first private address, if it has one.
func (t ecsTask) address() (string, bool) {
	for _, attachment := range t.Attachments {
		for _, detail := range attachment.Details {
			if detail.Name == "privateIPv4Address" {
				return detail.Value, true
			}
		}
	}
	return "", false
}

func (q *ecsQuery) hosts(ctx context.Context, client *http.Client) ([]string, error) {
	clusters, err := q.clusters(ctx, client)
	errs := []error{err}
	var hosts []string
	for _, cluster := range clusters {
		found, err := q.hostsIn(ctx, client, cluster)
		hosts = append(hosts, found...)
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return hosts, errors.Join(errs...)
}

func (q *ecsQuery) clusters(ctx context.Context, client *http.Client) ([]string, error) {
	if q.cluster != "" {
		return []string{q.cluster}, nil
	}
	var clusters []string
	err := eachPage(func(cursor string) (string, error) {
		page, err := q.call(ctx, client, "ListClusters", ecsRequest{NextToken: cursor})
		clusters = append(clusters, page.ClusterARNs...)
		return page.NextToken, err
	})
	return clusters, err
}

func (q *ecsQuery) hostsIn(ctx context.Context, client *http.Client, cluster string) ([]string, error) {
	var hosts []string
	err := eachPage(func(cursor string) (string, error) {
		page, err := q.call(ctx, client, "ListTasks", ecsRequest{Cluster: cluster, Family: q.family, DesiredStatus: "RUNNING", NextToken: cursor})
		if err != nil || len(page.TaskARNs) == 0 {
			return page.NextToken, err
		}
		// A page has at most 100 tasks, which is also the limit of DescribeTasks.
		described, err := q.call(ctx, client, "DescribeTasks", ecsRequest{Cluster: cluster, Tasks: page.TaskARNs, Include: []string{"TAGS"}})
		for _, task := range described.Tasks {
			address, ok := task.address()
			if ok && task.DesiredStatus == "RUNNING" && slices.Contains(task.Tags, q.tag) {
				hosts = append(hosts, address)
			}
		}
		return page.NextToken, err
	})
	return hosts, err
}

func (q *ecsQuery) call(ctx context.Context, client *http.Client, operation string, request ecsRequest) (ecsResponse, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return ecsResponse{}, err
	}
	header := http.Header{
		"Content-Type": {"application/x-amz-json-1.1"},
		"X-Amz-Target": {"AmazonEC2ContainerServiceV20141113." + operation},
	}
	text, err := q.account.post(ctx, client, "ecs:"+operation, header, body)
	if err != nil {
		return ecsResponse{}, err
	}
	var response ecsResponse
	err = json.Unmarshal(text, &response)
	return response, err
}
