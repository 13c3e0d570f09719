// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package joinentry

import "errors"

// Azure selects network interfaces: either those of a subscription that have a tag, or those of a scale set.
type Azure struct {
	TagName, TagValue       string
	ResourceGroup, ScaleSet string
	SubscriptionID          string
	Endpoint                string // of the Resource Manager

	TenantID, ClientID, Secret string
}

func parseAzure(values map[string]string) (Selector, error) {
	s := &Azure{
		TagName:        values["tag_name"],
		TagValue:       values["tag_value"],
		ResourceGroup:  values["resource_group"],
		ScaleSet:       values["vm_scale_set"],
		SubscriptionID: values["subscription_id"],
		TenantID:       values["tenant_id"],
		ClientID:       values["client_id"],
		Secret:         values["secret_access_key"],
		Endpoint:       values["endpoint"],
	}
	byTag := s.TagName != "" && s.TagValue != "" && s.ResourceGroup == "" && s.ScaleSet == ""
	byScaleSet := s.ResourceGroup != "" && s.ScaleSet != "" && s.TagName == "" && s.TagValue == ""
	if !byTag && !byScaleSet {
		return Selector{}, errors.New("specify either tag_name and tag_value, or resource_group and vm_scale_set")
	}
	return Selector{Azure: s}, nil
}
