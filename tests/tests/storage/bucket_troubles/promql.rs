//! PromQL on a wide measurement whose files are evicted, so that its fields are read together.

use std::collections::BTreeMap;

use process_tests::client::url_encode;

use super::Fixture;

#[test]
fn each_field_of_a_wide_measurement_has_its_own_value_when_its_files_are_evicted() {
    const FIELDS: usize = 40;
    let mut fixture = Fixture::new();
    fixture.sandbox.set("storage.s3", "cache_max_mb", "0");
    let fields: Vec<String> = (0..FIELDS)
        .map(|field| format!("f{field}={field}"))
        .collect();
    let node = fixture.start_with(&format!("m {},on=true 1000000000", fields.join(",")));
    fixture.wait_for_eviction();

    let query = url_encode("{__name__=~'m_.*'}");
    let target = format!("/prometheus/d/api/v1/query?time=2&query={query}");
    let body = node.client().get(&target).json();

    let text = |value: &serde_json::Value| value.as_str().unwrap().to_string();
    let values: BTreeMap<String, String> = body["data"]["result"]
        .as_array()
        .unwrap()
        .iter()
        .map(|series| {
            (
                text(&series["metric"]["__name__"]),
                text(&series["value"][1]),
            )
        })
        .collect();
    let expected = (0..FIELDS)
        .map(|field| (format!("m_f{field}"), field.to_string()))
        .chain([("m_on".to_string(), "1".to_string())])
        .collect();
    assert_eq!(values, expected);
}
