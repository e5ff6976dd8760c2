// Every file that the dashboard serves. test_dashboard_files.py compares this list with the folder.
#include "CDashboard.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char app_js[] = {
#embed "../../../Dashboard/app.js"
};
static const unsigned char components_archive_js[] = {
#embed "../../../Dashboard/components/archive.js"
};
static const unsigned char components_chart_js[] = {
#embed "../../../Dashboard/components/chart.js"
};
static const unsigned char components_code_js[] = {
#embed "../../../Dashboard/components/code.js"
};
static const unsigned char components_dialog_js[] = {
#embed "../../../Dashboard/components/dialog.js"
};
static const unsigned char components_diff_js[] = {
#embed "../../../Dashboard/components/diff.js"
};
static const unsigned char components_form_js[] = {
#embed "../../../Dashboard/components/form.js"
};
static const unsigned char components_http_js[] = {
#embed "../../../Dashboard/components/http.js"
};
static const unsigned char components_icon_js[] = {
#embed "../../../Dashboard/components/icon.js"
};
static const unsigned char components_layout_js[] = {
#embed "../../../Dashboard/components/layout.js"
};
static const unsigned char components_links_js[] = {
#embed "../../../Dashboard/components/links.js"
};
static const unsigned char components_preview_js[] = {
#embed "../../../Dashboard/components/preview.js"
};
static const unsigned char components_progress_js[] = {
#embed "../../../Dashboard/components/progress.js"
};
static const unsigned char components_shell_js[] = {
#embed "../../../Dashboard/components/shell.js"
};
static const unsigned char components_sinks_js[] = {
#embed "../../../Dashboard/components/sinks.js"
};
static const unsigned char components_sql_editor_js[] = {
#embed "../../../Dashboard/components/sql-editor.js"
};
static const unsigned char components_states_js[] = {
#embed "../../../Dashboard/components/states.js"
};
static const unsigned char components_table_js[] = {
#embed "../../../Dashboard/components/table.js"
};
static const unsigned char core_api_js[] = {
#embed "../../../Dashboard/core/api.js"
};
static const unsigned char core_dom_js[] = {
#embed "../../../Dashboard/core/dom.js"
};
static const unsigned char core_format_js[] = {
#embed "../../../Dashboard/core/format.js"
};
static const unsigned char core_i18n_js[] = {
#embed "../../../Dashboard/core/i18n.js"
};
static const unsigned char core_preferences_js[] = {
#embed "../../../Dashboard/core/preferences.js"
};
static const unsigned char core_router_js[] = {
#embed "../../../Dashboard/core/router.js"
};
static const unsigned char core_status_js[] = {
#embed "../../../Dashboard/core/status.js"
};
static const unsigned char core_tasks_js[] = {
#embed "../../../Dashboard/core/tasks.js"
};
static const unsigned char core_vocabulary_js[] = {
#embed "../../../Dashboard/core/vocabulary.js"
};
static const unsigned char icon_svg[] = {
#embed "../../../Dashboard/icon.svg"
};
static const unsigned char index_html[] = {
#embed "../../../Dashboard/index.html"
};
static const unsigned char locales_zh_js[] = {
#embed "../../../Dashboard/locales/zh.js"
};
static const unsigned char screens_client_js[] = {
#embed "../../../Dashboard/screens/client.js"
};
static const unsigned char screens_client_timeline_js[] = {
#embed "../../../Dashboard/screens/client/timeline.js"
};
static const unsigned char screens_clients_js[] = {
#embed "../../../Dashboard/screens/clients.js"
};
static const unsigned char screens_deliveries_js[] = {
#embed "../../../Dashboard/screens/deliveries.js"
};
static const unsigned char screens_deliveries_attempts_js[] = {
#embed "../../../Dashboard/screens/deliveries/attempts.js"
};
static const unsigned char screens_deliveries_dead_letters_js[] = {
#embed "../../../Dashboard/screens/deliveries/dead-letters.js"
};
static const unsigned char screens_deliveries_group_source_js[] = {
#embed "../../../Dashboard/screens/deliveries/group-source.js"
};
static const unsigned char screens_deliveries_replay_js[] = {
#embed "../../../Dashboard/screens/deliveries/replay.js"
};
static const unsigned char screens_message_js[] = {
#embed "../../../Dashboard/screens/message.js"
};
static const unsigned char screens_messages_js[] = {
#embed "../../../Dashboard/screens/messages.js"
};
static const unsigned char screens_messages_filters_js[] = {
#embed "../../../Dashboard/screens/messages/filters.js"
};
static const unsigned char screens_messages_replay_js[] = {
#embed "../../../Dashboard/screens/messages/replay.js"
};
static const unsigned char screens_messages_rows_js[] = {
#embed "../../../Dashboard/screens/messages/rows.js"
};
static const unsigned char screens_overview_js[] = {
#embed "../../../Dashboard/screens/overview.js"
};
static const unsigned char screens_overview_health_js[] = {
#embed "../../../Dashboard/screens/overview/health.js"
};
static const unsigned char screens_overview_nodes_js[] = {
#embed "../../../Dashboard/screens/overview/nodes.js"
};
static const unsigned char screens_overview_topology_js[] = {
#embed "../../../Dashboard/screens/overview/topology.js"
};
static const unsigned char screens_rule_js[] = {
#embed "../../../Dashboard/screens/rule.js"
};
static const unsigned char screens_rule_actions_js[] = {
#embed "../../../Dashboard/screens/rule/actions.js"
};
static const unsigned char screens_rule_archive_trial_js[] = {
#embed "../../../Dashboard/screens/rule/archive-trial.js"
};
static const unsigned char screens_rule_completions_js[] = {
#embed "../../../Dashboard/screens/rule/completions.js"
};
static const unsigned char screens_rule_history_js[] = {
#embed "../../../Dashboard/screens/rule/history.js"
};
static const unsigned char screens_rule_sample_js[] = {
#embed "../../../Dashboard/screens/rule/sample.js"
};
static const unsigned char screens_rule_statement_js[] = {
#embed "../../../Dashboard/screens/rule/statement.js"
};
static const unsigned char screens_rules_js[] = {
#embed "../../../Dashboard/screens/rules.js"
};
static const unsigned char screens_search_js[] = {
#embed "../../../Dashboard/screens/search.js"
};
static const unsigned char screens_sign_in_js[] = {
#embed "../../../Dashboard/screens/sign-in.js"
};
static const unsigned char screens_sink_js[] = {
#embed "../../../Dashboard/screens/sink.js"
};
static const unsigned char screens_webhook_js[] = {
#embed "../../../Dashboard/screens/webhook.js"
};
static const unsigned char screens_webhook_options_js[] = {
#embed "../../../Dashboard/screens/webhook/options.js"
};
static const unsigned char screens_webhook_trigger_js[] = {
#embed "../../../Dashboard/screens/webhook/trigger.js"
};
static const unsigned char screens_webhooks_js[] = {
#embed "../../../Dashboard/screens/webhooks.js"
};
static const unsigned char styles_base_css[] = {
#embed "../../../Dashboard/styles/base.css"
};
static const unsigned char styles_charts_css[] = {
#embed "../../../Dashboard/styles/charts.css"
};
static const unsigned char styles_controls_css[] = {
#embed "../../../Dashboard/styles/controls.css"
};
static const unsigned char styles_data_css[] = {
#embed "../../../Dashboard/styles/data.css"
};
static const unsigned char styles_dialog_css[] = {
#embed "../../../Dashboard/styles/dialog.css"
};
static const unsigned char styles_layout_css[] = {
#embed "../../../Dashboard/styles/layout.css"
};
static const unsigned char styles_screens_css[] = {
#embed "../../../Dashboard/styles/screens.css"
};
static const unsigned char styles_sql_editor_css[] = {
#embed "../../../Dashboard/styles/sql-editor.css"
};
static const unsigned char styles_states_css[] = {
#embed "../../../Dashboard/styles/states.css"
};

static const sluice_dashboard_file files[] = {
    {"app.js", app_js, sizeof app_js},
    {"components/archive.js", components_archive_js, sizeof components_archive_js},
    {"components/chart.js", components_chart_js, sizeof components_chart_js},
    {"components/code.js", components_code_js, sizeof components_code_js},
    {"components/dialog.js", components_dialog_js, sizeof components_dialog_js},
    {"components/diff.js", components_diff_js, sizeof components_diff_js},
    {"components/form.js", components_form_js, sizeof components_form_js},
    {"components/http.js", components_http_js, sizeof components_http_js},
    {"components/icon.js", components_icon_js, sizeof components_icon_js},
    {"components/layout.js", components_layout_js, sizeof components_layout_js},
    {"components/links.js", components_links_js, sizeof components_links_js},
    {"components/preview.js", components_preview_js, sizeof components_preview_js},
    {"components/progress.js", components_progress_js, sizeof components_progress_js},
    {"components/shell.js", components_shell_js, sizeof components_shell_js},
    {"components/sinks.js", components_sinks_js, sizeof components_sinks_js},
    {"components/sql-editor.js", components_sql_editor_js, sizeof components_sql_editor_js},
    {"components/states.js", components_states_js, sizeof components_states_js},
    {"components/table.js", components_table_js, sizeof components_table_js},
    {"core/api.js", core_api_js, sizeof core_api_js},
    {"core/dom.js", core_dom_js, sizeof core_dom_js},
    {"core/format.js", core_format_js, sizeof core_format_js},
    {"core/i18n.js", core_i18n_js, sizeof core_i18n_js},
    {"core/preferences.js", core_preferences_js, sizeof core_preferences_js},
    {"core/router.js", core_router_js, sizeof core_router_js},
    {"core/status.js", core_status_js, sizeof core_status_js},
    {"core/tasks.js", core_tasks_js, sizeof core_tasks_js},
    {"core/vocabulary.js", core_vocabulary_js, sizeof core_vocabulary_js},
    {"icon.svg", icon_svg, sizeof icon_svg},
    {"index.html", index_html, sizeof index_html},
    {"locales/zh.js", locales_zh_js, sizeof locales_zh_js},
    {"screens/client.js", screens_client_js, sizeof screens_client_js},
    {"screens/client/timeline.js", screens_client_timeline_js, sizeof screens_client_timeline_js},
    {"screens/clients.js", screens_clients_js, sizeof screens_clients_js},
    {"screens/deliveries.js", screens_deliveries_js, sizeof screens_deliveries_js},
    {"screens/deliveries/attempts.js", screens_deliveries_attempts_js, sizeof screens_deliveries_attempts_js},
    {"screens/deliveries/dead-letters.js", screens_deliveries_dead_letters_js, sizeof screens_deliveries_dead_letters_js},
    {"screens/deliveries/group-source.js", screens_deliveries_group_source_js, sizeof screens_deliveries_group_source_js},
    {"screens/deliveries/replay.js", screens_deliveries_replay_js, sizeof screens_deliveries_replay_js},
    {"screens/message.js", screens_message_js, sizeof screens_message_js},
    {"screens/messages.js", screens_messages_js, sizeof screens_messages_js},
    {"screens/messages/filters.js", screens_messages_filters_js, sizeof screens_messages_filters_js},
    {"screens/messages/replay.js", screens_messages_replay_js, sizeof screens_messages_replay_js},
    {"screens/messages/rows.js", screens_messages_rows_js, sizeof screens_messages_rows_js},
    {"screens/overview.js", screens_overview_js, sizeof screens_overview_js},
    {"screens/overview/health.js", screens_overview_health_js, sizeof screens_overview_health_js},
    {"screens/overview/nodes.js", screens_overview_nodes_js, sizeof screens_overview_nodes_js},
    {"screens/overview/topology.js", screens_overview_topology_js, sizeof screens_overview_topology_js},
    {"screens/rule.js", screens_rule_js, sizeof screens_rule_js},
    {"screens/rule/actions.js", screens_rule_actions_js, sizeof screens_rule_actions_js},
    {"screens/rule/archive-trial.js", screens_rule_archive_trial_js, sizeof screens_rule_archive_trial_js},
    {"screens/rule/completions.js", screens_rule_completions_js, sizeof screens_rule_completions_js},
    {"screens/rule/history.js", screens_rule_history_js, sizeof screens_rule_history_js},
    {"screens/rule/sample.js", screens_rule_sample_js, sizeof screens_rule_sample_js},
    {"screens/rule/statement.js", screens_rule_statement_js, sizeof screens_rule_statement_js},
    {"screens/rules.js", screens_rules_js, sizeof screens_rules_js},
    {"screens/search.js", screens_search_js, sizeof screens_search_js},
    {"screens/sign-in.js", screens_sign_in_js, sizeof screens_sign_in_js},
    {"screens/sink.js", screens_sink_js, sizeof screens_sink_js},
    {"screens/webhook.js", screens_webhook_js, sizeof screens_webhook_js},
    {"screens/webhook/options.js", screens_webhook_options_js, sizeof screens_webhook_options_js},
    {"screens/webhook/trigger.js", screens_webhook_trigger_js, sizeof screens_webhook_trigger_js},
    {"screens/webhooks.js", screens_webhooks_js, sizeof screens_webhooks_js},
    {"styles/base.css", styles_base_css, sizeof styles_base_css},
    {"styles/charts.css", styles_charts_css, sizeof styles_charts_css},
    {"styles/controls.css", styles_controls_css, sizeof styles_controls_css},
    {"styles/data.css", styles_data_css, sizeof styles_data_css},
    {"styles/dialog.css", styles_dialog_css, sizeof styles_dialog_css},
    {"styles/layout.css", styles_layout_css, sizeof styles_layout_css},
    {"styles/screens.css", styles_screens_css, sizeof styles_screens_css},
    {"styles/sql-editor.css", styles_sql_editor_css, sizeof styles_sql_editor_css},
    {"styles/states.css", styles_states_css, sizeof styles_states_css},
};

const size_t sluice_dashboard_file_count = sizeof files / sizeof *files;

sluice_dashboard_file sluice_dashboard_file_at(size_t index) { return files[index]; }
