package directory

import (
	"context"
	"encoding/json"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const settingTopicChange = "topic_change"

// topicChange includes the topic, because an import or an earlier release replaces it without a record.
type topicChange struct {
	chat.TopicChange

	Topic string `json:"topic"`
}

// recordTopicChange stores the author of an update that changes a channel's topic.
func recordTopicChange(ctx context.Context, tx *txn, e Entry, old, row Channel) error {
	if row.Topic == old.Topic || row.ImportDigest != old.ImportDigest {
		return nil
	}
	value := chat.Encode(topicChange{chat.TopicChange{By: e.Author, TS: new(chat.Timestamp(e.At.UnixMicro()))}, row.Topic})
	return replaceSetting(ctx, tx, e.Place, SettingKey{settingTopicChange, row.ID}, string(value))
}

// TopicChange returns the change that gave a channel its topic, or the zero value if none is recorded.
func (d *Directory) TopicChange(ctx context.Context, p topology.Place, row Channel) (chat.TopicChange, error) {
	var stored topicChange
	value, err := d.Setting(ctx, p, SettingKey{settingTopicChange, row.ID})
	if err == nil && value != "" {
		err = json.Unmarshal([]byte(value), &stored)
	}
	if err != nil || stored.Topic != row.Topic {
		return chat.TopicChange{}, err
	}
	return stored.TopicChange, nil
}
