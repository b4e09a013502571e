package rocketmqtest

import (
	"context"
	"encoding/json"
	"fmt"
)

const (
	createUser = 3001 // RequestCode.AUTH_CREATE_USER
	createACL  = 3006 // RequestCode.AUTH_CREATE_ACL
)

// Account makes an account on all brokers of a cluster of 5.4.0 or newer with Options.ACL. It may do what rights say and nothing else: actions by resource, as in
// {"Topic:fleet": {"Pub", "Sub"}, "Group:*": {"Sub"}}.
func (c *Cluster) Account(by ACL, rights map[string][]string) error {
	type entry struct {
		Resource string   `json:"resource"`
		Actions  []string `json:"actions"`
		Decision string   `json:"decision"`
	}
	var entries []entry
	for resource, actions := range rights {
		entries = append(entries, entry{resource, actions, "Allow"})
	}
	subject := "User:" + by.AccessKey
	err := c.askAllBrokers(createUser, map[string]string{"username": by.AccessKey}, map[string]any{
		"username": by.AccessKey, "password": by.SecretKey, "userType": "Normal",
	})
	if err != nil {
		return err
	}
	return c.askAllBrokers(createACL, map[string]string{"subject": subject}, map[string]any{
		"subject": subject, "policies": []any{map[string]any{"policyType": "Custom", "entries": entries}},
	})
}

// askAllBrokers sends a signed request to every broker.
func (c *Cluster) askAllBrokers(code int, header map[string]string, what any) error {
	body, err := json.Marshal(what)
	if err != nil {
		return err
	}
	return c.each(func(b *Broker) error {
		fields := map[string]string{}
		for name, value := range header {
			fields[name] = value
		}
		signed(fields, body, c.opts.ACL)
		a, err := c.ask(context.Background(), b.Addr, code, fields, body)
		if err == nil && a.Code != 0 {
			err = fmt.Errorf("%s answered %d to request %d: %s", b.Name, a.Code, code, a.Remark)
		}
		return err
	})
}
