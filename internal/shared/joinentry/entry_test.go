// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package joinentry

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for entry, wrong := range map[string]string{
		"10.0.0.1": "", "provider=gce tag_value=holdfast": "", "provider=gce label=role:holdfast zone_pattern=us-.*": "",
		"provider=k8s label_selector=a": "provider=k8s is not supported", "provider=gce": "every machine", "provider=gce tag=a": "every machine",
		"provider=aws tag_key=a tag_value=b": "", "provider=aws tag_key=a": "tag_key and tag_value", "provider=aws tag_key=a tag_value=b region=x/y": "region is not",
		"provider=azure tag_name=a tag_value=b": "", "provider=azure resource_group=a vm_scale_set=b": "", "provider=azure tag_name=a vm_scale_set=b": "either",
		"provider=aws tag_key= tag_value=b": "option 2 is not", `provider=aws tag_key="a tag_value=b`: "option 2 is not", "a=provider=aws": "neither",
		"provider=aws tag_key=a tag_value=b,secret_access_key=x": "option 3 has a second", `provider=aws tag_key=a tag_value="b=c"`: "", "provider=gce tag_value=a=b": "",
		"provider=gce label_key=a label_value=b": "", "provider=gce label_key=a": "both", "provider=gce label_value=b": "both",
		`provider=gce label_key="a) OR (b" label_value=c`: "only letters", "provider=gce label=a)(b:c": "not KEY:VALUE",
		"provider=gce label=role": "not KEY:VALUE", "provider=gce tag_value=": "not KEY=VALUE",
		"consul_1": "", "a.example.com.": "", "fe80::1%eth0": "", "[fd00::2]": "", "db_1=db1": "", "keystore=db1": "", "token=db1:8300": "", "key=10.0.0.1": "",
		"api_token=x": "without provider=", "secret_access_key=x": "without provider=", "API_Token=x.y": "without provider=", "password=x": "without provider=",
		"region=db1": "", "db-key=db1": "", "token=db1": "", "user=db1.example.com": "", "password=db1:8300": "", "zürich=db1": "", "rack 1=10.0.0.1": "",
		"": "neither", "token:x": "neither", "api_token x": "neither", "eA==": "neither", "eA=": "neither", "a=x/y": "neither", "a b=x": "neither",
		"::1%a key=x": "neither", "a=" + strings.Repeat("x", 64): "neither",
	} {
		if err := Check(entry); (err == nil) != (wrong == "") || err != nil && !strings.Contains(err.Error(), wrong) {
			t.Errorf("%s: %v", entry, err)
		}
	}
}
