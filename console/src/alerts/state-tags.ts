/**
 * The tags in which Telegraf stores a state or a version. A change of one begins a new series, and the old series never
 * gets another point, so an alert must ignore them.
 *
 * The rows follow the READMEs of Telegraf's inputs, and the source of `internal`, `mongodb` and `upsd`. Some tags only look
 * like states, and tell simultaneous series apart: `condition` of Kubernetes, `state` of `ceph_pgmap_state`, `severity` of
 * `syslog`, and `code` of Prometheus' counters. They must not be added.
 */
const ROWS: [measurements: RegExp, tags: string][] = [
  [/^activemq_subscribers$/, 'active'],
  [/^apcupsd$/, 'status'],
  [/^aurora$/, 'role'],
  [/^(beanstalkd_overview|internal_(?!agent$|gostats$).*|uwsgi_overview)$/, 'version'],
  [/^(beat|beat_.*)$/, 'beat_version'],
  [/^chrony$/, 'leap_status reference_id stratum'],
  [/^consul_health_checks$/, 'status'],
  [/^disk$/, 'mode'],
  [/^dns_query$/, 'rcode result'],
  [/^(docker|docker_data|docker_devicemapper|docker_disk_usage|docker_metadata)$/, 'server_version'],
  [/^docker_container_.*$/, 'container_image container_status container_version server_version'],
  [/^fritzbox_dsl$/, 'status'],
  [/^fritzbox_wlan$/, 'channel status'],
  [/^hddtemp$/, 'status'],
  [/^http_response$/, 'result status_code'],
  [/^(icinga2_hosts|icinga2_services)$/, 'state'],
  [/^internal_agent$/, 'go_version version'],
  [/^internal_gostats$/, 'go_version'],
  [/^internet_speed$/, 'server_id source'],
  [/^ipmi_sensor$/, 'status_code status_desc unit'],
  [/^jenkins_job$/, 'result'],
  [/^jenkins_node$/, 'status'],
  [/^kibana$/, 'status version'],
  [/^kubernetes_certificate$/, 'verification'],
  [/^kubernetes_node$/, 'status'],
  [/^(kubernetes_persistentvolume|kubernetes_persistentvolumeclaim)$/, 'phase'],
  [/^kubernetes_pod_container$/, 'phase readiness state status'],
  [/^logstash_.*$/, 'node_version'],
  [/^mdstat$/, 'ActivityState Devices'],
  [/^mongodb(_.*)?$/, 'node_type'],
  [/^monit_.*$/, 'monitoring_mode monitoring_status pending_action status version'],
  [/^net_response$/, 'result'],
  [/^nsq_.*$/, 'server_version'],
  [/^ntpq$/, 'refid state_prefix stratum'],
  [/^nvidia_smi$/, 'compute_mode pstate'],
  [/^(openntpd|openntpd_sensors)$/, 'state_prefix stratum'],
  [/^(openstack_hypervisor|openstack_nova_service)$/, 'state status'],
  [/^(openstack_network|openstack_port|openstack_server|openstack_volume)$/, 'status'],
  [/^(procstat_lookup|prometheus_request)$/, 'result'],
  [/^radius$/, 'response_code'],
  [/^redfish_.*$/, 'chassis_health chassis_powerstate chassis_state health state'],
  [/^redis(_(?!sentinel).*)?$/, 'replication_role state'],
  [/^sip$/, 'status_code'],
  [/^(smart_attribute|smart_device)$/, 'enabled fail power'],
  [/^systemd_units$/, 'active load preset state sub'],
  [/^(timex|whois)$/, 'status'],
  [/^upsd$/, 'status status_BOOST status_CAL status_LB status_OB status_OL status_OVER status_RB status_TRIM'],
  [/^weather$/, 'condition_id condition_main'],
  [
    /^x509_cert$/,
    'issuer_common_name issuer_serial_number ocsp_stapled ocsp_status ocsp_verified san serial_number signature_algorithm verification',
  ],
  [/^zfs_pool$/, 'health'],
  [/^zookeeper$/, 'state'],
]

export const stateTagsOf = (measurement: string): string[] =>
  ROWS.find(([measurements]) => measurements.test(measurement))?.[1].split(' ') ?? []

/** The tags that an alert on this measurement should ignore. `tags` are those that the measurement has. */
export function suggestedTags(measurement: string, tags: string[]): string[] {
  // The whole row counts, because some tags appear only with a failure.
  const row = stateTagsOf(measurement)
  const states = row.some((tag) => tags.includes(tag)) ? row : []

  // Docker's labels become tags. Some change whenever a container is created anew, and they cannot all be listed.
  const labels = measurement.startsWith('docker_container_') ? tags.filter((tag) => tag.includes('.')) : []
  return [...states, ...labels]
}
