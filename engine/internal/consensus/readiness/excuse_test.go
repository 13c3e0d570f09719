// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import (
	"testing"
	"testing/synctest"
	"time"
)

// The age of a contact is the sum of the periods that were not excused.
func TestExcuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewContact(6 * time.Second)
		c.Excuse(time.Time{})
		for _, step := range []struct {
			name                  string
			counted, excused, age time.Duration
			lost                  bool
		}{
			{"first contact", 0, 0, 0, false},
			{"long election", 2 * time.Second, time.Minute, 2 * time.Second, false},
			{"transfer", 3 * time.Second, 0, 5 * time.Second, false},
			{"election after the timeout", time.Second, time.Second, 6 * time.Second, true},
		} {
			time.Sleep(step.counted)
			since := time.Now()
			time.Sleep(step.excused)
			c.Update(time.Time{})
			c.Excuse(since)

			stop := c.AfterLoss(func() {})
			lost := !stop()
			if age := time.Since(c.Last()); age != step.age || lost != step.lost {
				t.Errorf("%s: age %v, lost %v; want %v, %v", step.name, age, lost, step.age, step.lost)
			}
		}
	})
}
