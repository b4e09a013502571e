package rocketmqtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"
)

// Program returns an unstarted command that runs a Java program with the jars of a RocketMQ version
// on its class path. The program is typically an application that uses RocketMQ's own client. The
// argument source is a single source file or a class name, and dir becomes the program's home
// directory, where the client writes its logs. The process is killed when ctx is done and, on
// Linux, when the test process exits.
func Program(ctx context.Context, version, source, dir string, args ...string) (*exec.Cmd, error) {
	lib, err := Fetch(ctx, version)
	if err != nil {
		return nil, err
	}
	java, err := Java()
	if err != nil {
		return nil, err
	}
	flags := append(quickJVM(), "-Xmx256m", "-Duser.home="+dir, "-cp", filepath.Join(lib, "*"), source)
	args = append(flags, args...)
	cmd := exec.CommandContext(ctx, java, args...)
	cmd.SysProcAttr = dieWithTest()
	cmd.WaitDelay = 10 * time.Second
	return cmd, nil
}

// adminTries is the maximum number of times mqadmin is run if its requests time out. Its 5 s
// timeout is not configurable. The first request includes loading Netty and the JSON parser, which
// can take longer than that on a busy machine.
const adminTries = 5

// Admin runs mqadmin, RocketMQ's administration tool, against the cluster. If mqadmin fails or
// prints an exception, the error includes its output.
func (c *Cluster) Admin(ctx context.Context, command string, args ...string) error {
	for try := 1; ; try++ {
		err := c.runAdmin(ctx, command, args)
		if err == nil || try == adminTries || !timedOut.MatchString(err.Error()) {
			return err
		}
	}
}

var timedOut = regexp.MustCompile(`Remoting(Timeout|Connect)Exception`)

func (c *Cluster) runAdmin(ctx context.Context, command string, args []string) error {
	args = append([]string{"org.apache.rocketmq.tools.command.MQAdminStartup", command, "-n", c.Namesrv()}, args...)
	cmd, err := Program(ctx, c.opts.Version, args[0], c.dir, args[1:]...)
	if err != nil {
		return err
	}
	cmd.Env = append(cmd.Environ(), "ROCKETMQ_HOME="+c.namesrv.dir)
	out, err := cmd.CombinedOutput()
	if err == nil && bytes.Contains(out, []byte("Exception")) {
		err = errors.New("printed an exception")
	}
	if err != nil {
		return fmt.Errorf("mqadmin %s: %w\n%s", command, err, out)
	}
	return nil
}
