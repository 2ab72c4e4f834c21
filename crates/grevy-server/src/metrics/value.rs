//! The values of metrics, and the names of their numbers for `mntr` and the admin server.

use super::info::{Info, Kind};
use super::summary::Distribution;

/// The value of a metric.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A whole number.
    Integer(i64),
    /// An average or a share.
    Float(f64),
    /// A number for each key.
    Set(Vec<(String, i64)>),
    /// A summary of many values.
    Distribution(Distribution),
    /// A summary for each key.
    Distributions(Vec<(String, Distribution)>),
}

impl Value {
    /// Returns the value of a metric that is never updated.
    pub fn nothing(kind: Kind) -> Self {
        match kind {
            Kind::Gauge | Kind::Counter => Self::Integer(0),
            Kind::GaugeSet | Kind::NamedGauges | Kind::CounterSet => Self::Set(Vec::new()),
            Kind::SummarySet => Self::Distributions(Vec::new()),
            Kind::Summary => Self::Distribution(Distribution::empty(false)),
            Kind::AdvancedSummary => Self::Distribution(Distribution::empty(true)),
        }
    }

    /// A whole number; one that is too large becomes the largest.
    pub fn integer(value: impl TryInto<i64>) -> Self {
        Self::Integer(value.try_into().unwrap_or(i64::MAX))
    }
}

/// One number of a metric.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Number {
    /// A whole number.
    Integer(i64),
    /// An average or a share.
    Float(f64),
}

impl std::fmt::Display for Number {
    /// Writes like Java: a fraction always has a decimal point.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Integer(number) => write!(f, "{number}"),
            Self::Float(number) => write!(f, "{number:?}"),
        }
    }
}

/// Returns the numbers of a metric, with the names of ZooKeeper's `DefaultMetricsProvider`.
pub fn numbers(info: &Info, value: &Value) -> Vec<(String, Number)> {
    let name = info.name;
    match value {
        Value::Integer(value) => vec![(name.to_owned(), Number::Integer(*value))],
        Value::Float(value) => vec![(name.to_owned(), Number::Float(*value))],
        Value::Set(set) => set
            .iter()
            .map(|(key, value)| (format!("{key}_{name}"), Number::Integer(*value)))
            .collect(),
        Value::Distribution(values) => summary(name, values),
        Value::Distributions(set) => set
            .iter()
            .flat_map(|(key, values)| summary(&format!("{key}_{name}"), values))
            .collect(),
    }
}

/// Returns the numbers of summaries with the names that ZooKeeper's `PrometheusMetricsProvider` has
/// in `mntr`. Its names with a quantile are left out, because Telegraf does not accept them.
pub fn prometheus_numbers(info: &Info, value: &Value) -> Vec<(String, Number)> {
    let Value::Distribution(values) = value else {
        return Vec::new();
    };
    let count = i64::try_from(values.count()).unwrap_or(i64::MAX);
    vec![
        (format!("{}_count", info.name), Number::Integer(count)),
        (
            format!("{}_sum", info.name),
            Number::Float(values.exact_sum()),
        ),
    ]
}

fn summary(name: &str, values: &Distribution) -> Vec<(String, Number)> {
    let integer = |value: u64| Number::Integer(i64::try_from(value).unwrap_or(i64::MAX));
    let named = |prefix: &str| [prefix, "_", name].concat();
    let mut numbers = vec![
        (named("avg"), Number::Float(values.avg())),
        (named("min"), integer(values.min())),
        (named("max"), integer(values.max())),
        (named("cnt"), integer(values.count())),
        (named("sum"), integer(values.sum())),
    ];
    if values.has_percentiles() {
        let quantiles = [("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)];
        numbers.extend(quantiles.map(|(prefix, quantile)| {
            // Round down, so that a percentile never exceeds the greatest value.
            let value = values.quantile(quantile).unwrap_or(0.0);
            (named(prefix), Number::Integer(value as i64))
        }));
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_of_a_metric_have_zookeepers_names() {
        let info = |kind| Info {
            name: "x",
            kind,
            about: "",
        };
        let written = |kind, value: &Value| -> Vec<String> {
            numbers(&info(kind), value)
                .iter()
                .map(|(name, number)| format!("{name} {number}"))
                .collect()
        };
        let set = Value::Set(vec![("a".to_owned(), 3)]);
        let by_server = Value::Distributions(vec![("2".to_owned(), Distribution::empty(false))]);
        assert_eq!(written(Kind::SummarySet, &by_server)[0], "avg_2_x 0.0");
        assert_eq!(written(Kind::GaugeSet, &set), ["a_x 3"]);
        assert_eq!(written(Kind::Gauge, &Value::Float(0.0)), ["x 0.0"]);
        assert_eq!(
            written(Kind::Summary, &Value::nothing(Kind::Summary)),
            ["avg_x 0.0", "min_x 0", "max_x 0", "cnt_x 0", "sum_x 0"]
        );
        let advanced = written(
            Kind::AdvancedSummary,
            &Value::nothing(Kind::AdvancedSummary),
        );
        assert_eq!(advanced[5..], ["p50_x 0", "p95_x 0", "p99_x 0", "p999_x 0"]);
    }
}
