"""Tests that the topics of tasks get flush.messages=1 on a cluster that does not fsync by default, as the test broker."""

from tinykraft_celery.kafka.configs import alter, describe
from tinykraft_celery.topics import FLUSH_MESSAGES, FLUSH_NEVER, exchange_topic
from waiting import wait_until


def flush_messages(project, topic):
    cluster = project.cluster
    placement = cluster.persist(lambda: cluster.place(topic))
    settings = cluster.persist(lambda: describe(cluster, placement.leader(), "topic", placement.name, [FLUSH_MESSAGES]))
    return settings[FLUSH_MESSAGES]


def test_topics_of_tasks_are_fsynced_and_those_of_broadcasts_are_not(project):
    assert [flush_messages(project, topic) for topic in project.queue.topics.always] == ["1"] * 3
    assert flush_messages(project, exchange_topic(project.cluster.options, "celeryev")) == FLUSH_NEVER


def test_create_turns_fsync_on_for_an_existing_topic_unless_it_has_a_chosen_value(project):
    project.queue.create()
    waiting, _, dead = project.queue.topics.always
    alter(project.cluster, "topic", waiting.name, {FLUSH_MESSAGES: FLUSH_NEVER})
    alter(project.cluster, "topic", dead.name, {FLUSH_MESSAGES: "1000"})
    wait_until(lambda: flush_messages(project, dead) == "1000", "the settings")
    project.queue.create()
    wait_until(lambda: flush_messages(project, waiting) == "1", "the setting")
    assert flush_messages(project, dead) == "1000"


def test_topic_is_created_without_the_setting_if_the_cluster_refuses_it(ours, make_project, caplog):
    project = make_project(ours.bootstrap_servers)
    topic = project.queue.topics.waiting[0]
    with ours.faults() as faults:
        faults.fail("CreateTopics", "POLICY_VIOLATION", times=1, topic=topic.name)
        assert flush_messages(project, topic) == FLUSH_NEVER
    assert f"Topic {topic.name} lacks flush.messages=1" in caplog.text
