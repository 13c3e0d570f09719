// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"context"
	"encoding/xml"
	"net/http"
	"net/url"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// An ec2Query selects the running EC2 instances with a tag.
type ec2Query struct {
	account *awsAccount
	tag     joinentry.Tag
	kind    joinentry.AddressKind
}

// ec2Page holds the fields that are used from a response to DescribeInstances.
type ec2Page struct {
	Instances []ec2Instance `xml:"reservationSet>item>instancesSet>item"`
	NextToken string        `xml:"nextToken"`
}

type ec2Instance struct {
	PrivateV4 []string `xml:"privateIpAddress"`
	PublicV4  []string `xml:"ipAddress"`
	V6        []string `xml:"networkInterfaceSet>item>ipv6AddressesSet>item>ipv6Address"`
}

func (i ec2Instance) addresses(kind joinentry.AddressKind) []string {
	switch kind {
	case joinentry.PublicV4:
		return i.PublicV4
	case joinentry.PublicV6:
		return i.V6
	}
	return i.PrivateV4
}

func (q *ec2Query) hosts(ctx context.Context, client *http.Client) ([]string, error) {
	var hosts []string
	err := eachPage(func(cursor string) (string, error) {
		page, err := q.describe(ctx, client, cursor)
		for _, instance := range page.Instances {
			hosts = append(hosts, instance.addresses(q.kind)...)
		}
		return page.NextToken, err
	})
	return hosts, err
}

func (q *ec2Query) describe(ctx context.Context, client *http.Client, cursor string) (ec2Page, error) {
	form := url.Values{
		"Action":           {"DescribeInstances"},
		"Version":          {"2016-11-15"},
		"MaxResults":       {"500"},
		"Filter.1.Name":    {"tag:" + q.tag.Key},
		"Filter.1.Value.1": {q.tag.Value},
		"Filter.2.Name":    {"instance-state-name"},
		"Filter.2.Value.1": {"running"},
	}
	if cursor != "" {
		form.Set("NextToken", cursor)
	}
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	text, err := q.account.post(ctx, client, "ec2:DescribeInstances", header, []byte(form.Encode()))
	if err != nil {
		return ec2Page{}, err
	}
	var page ec2Page
	err = xml.Unmarshal(text, &page)
	return page, err
}
